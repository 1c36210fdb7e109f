package etcdtest

import (
	"context"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// templates hold one Go module per release. A real go.mod would make each
// folder a module of its own, which can be neither embedded nor shipped with
// this one, so the files carry another ending until they are written out.
//
//go:embed servers/*/*.tmpl
var templates embed.FS

// buildWithin is how long one build may take, the download of modules included, on a
// machine that is busy with other things.
const buildWithin = 20 * time.Minute

// superseded lists the releases that a later patch has replaced in [Versions]. Their
// templates are kept because tests in other modules name them.
var superseded = []string{"3.5.35", "3.6.16"}

// Versions returns the etcd releases that this package is tested with, oldest first.
// [Binary] and [WithVersion] accept these, and every release that was listed earlier.
func Versions() []string {
	dirs, err := templates.ReadDir("servers")
	if err != nil {
		panic(err) // embedded: cannot be missing
	}
	var versions []string
	for _, d := range dirs {
		if !slices.Contains(superseded, d.Name()) {
			versions = append(versions, d.Name())
		}
	}
	slices.SortFunc(versions, compareVersions)
	return versions
}

// Binary is the path of an etcd server of this release. The first call of a
// machine builds it with the go command, which may take a minute and asks the
// module proxy, for Go 1.26 too unless GOTOOLCHAIN is local; every later one, of
// any process, finds it in the user's cache directory, under etcdjoin/servers. It
// fails the test if the release is unknown (see [Versions]) or the build fails.
func Binary(tb testing.TB, version string) string {
	tb.Helper()
	bin, err := build(tb.Context(), version)
	if err != nil {
		tb.Fatal(err)
	}
	return bin
}

// Program builds a program of the test's own in the module of an etcd release,
// and returns the path of its binary: what is asked of etcd's packages of one
// release, such as how its configuration is read, does not depend on the
// release the test itself is linked with. The source is one file of package
// main. It may import the standard library and every package the server of
// that release is made of, by the paths they have there: since 3.5
// go.etcd.io/etcd/server/v3/…, for 3.4 go.etcd.io/etcd/…, for 3.3
// github.com/coreos/etcd/… For 3.7.4 it may also import the packages of etcdctl
// and etcdutl.
//
// It is built once and kept beside the servers of [Binary], under
// etcdjoin/programs. It fails the test where Binary would, and if the source
// does not compile.
func Program(tb testing.TB, version, source string) string {
	tb.Helper()
	bin, err := recipe{version: version, source: source}.build(tb.Context())
	if err != nil {
		tb.Fatal(err)
	}
	return bin
}

// build builds the server of version.
func build(ctx context.Context, version string) (string, error) {
	return recipe{version: version}.build(ctx)
}

// A recipe is what a binary is built from: the module of a release, and the
// source of a program if it is not to be the server.
type recipe struct {
	version, source string
}

func (r recipe) build(ctx context.Context) (string, error) {
	dir, err := r.cacheDir()
	if err != nil {
		return "", err
	}
	bin := filepath.Join(dir, r.name())
	if hasBinary(bin) {
		return bin, nil
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", noCache(err)
	}
	// One build at a time on a machine: each uses all of it, and several at once
	// would all take as long as the last.
	unlock, err := lock(ctx, filepath.Join(filepath.Dir(filepath.Dir(dir)), "build.lock"))
	if err != nil {
		return "", err
	}
	defer unlock()
	if hasBinary(bin) { // another process was faster
		return bin, nil
	}
	ctx, cancel := context.WithTimeout(ctx, buildWithin)
	defer cancel()
	if err := r.buildInto(ctx, dir); err != nil {
		return "", fmt.Errorf("etcdtest: build %s of etcd %s: %w", r.name(), r.version, err)
	}
	return bin, nil
}

func (r recipe) name() string {
	if r.source == "" {
		return "etcd"
	}
	return "program"
}

// cacheDir is where the binary is kept. Its name changes with everything that
// may change the binary.
func (r recipe) cacheDir() (string, error) {
	files, err := fs.Glob(templates, path.Join("servers", r.version, "*.tmpl"))
	if err != nil || len(files) == 0 || strings.ContainsAny(r.version, `/*?[\`) {
		return "", fmt.Errorf("etcdtest: no etcd %q here, only %s", r.version, strings.Join(Versions(), ", "))
	}
	sum := sha256.New()
	fmt.Fprintln(sum, runtime.Version(), runtime.GOOS, runtime.GOARCH)
	for _, f := range files {
		data, err := r.read(f)
		if err != nil {
			return "", err
		}
		fmt.Fprintln(sum, f, len(data))
		sum.Write(data)
	}
	if musl, _ := filepath.Glob("/lib/ld-musl-*"); len(musl) > 0 { // the other libc's loader is not there
		fmt.Fprintln(sum, "musl")
	}
	root, err := cacheRoot()
	if err != nil {
		return "", noCache(err)
	}
	kind := "servers"
	if r.source != "" {
		kind = "programs"
	}
	return filepath.Join(root, "etcdjoin", kind, r.version+"-"+hex.EncodeToString(sum.Sum(nil))[:12]), nil
}

// home and its caches are those that this process began with. A test may give itself another
// HOME: no server is there yet, and to build one would leave a module cache that the test
// cannot remove.
var home, homesCaches, errHome = atHome()

func atHome() (home, caches string, err error) {
	caches, err = os.UserCacheDir()
	return os.Getenv("HOME"), caches, err
}

func cacheRoot() (string, error) {
	if os.Getenv("XDG_CACHE_HOME") != "" || errHome != nil {
		return os.UserCacheDir()
	}
	return homesCaches, nil
}

func noCache(err error) error {
	return fmt.Errorf("etcdtest: servers are built into the user's cache directory, which HOME or XDG_CACHE_HOME names: %w", err)
}

// read is the content of one of the release's templates, the program's source
// in place of the server's.
func (r recipe) read(template string) ([]byte, error) {
	if r.source != "" && path.Base(template) == "main.go.tmpl" {
		return []byte(r.source), nil
	}
	return templates.ReadFile(template)
}

// buildInto builds beside dir and renames when all is there, so that dir is
// complete or absent.
func (r recipe) buildInto(ctx context.Context, dir string) error {
	if left, _ := filepath.Glob(filepath.Join(filepath.Dir(dir), ".build-*")); len(left) > 0 { // by who died at it: the lock is ours
		for _, l := range left {
			_ = os.RemoveAll(l)
		}
	}
	tmp, err := os.MkdirTemp(filepath.Dir(dir), ".build-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	src, out := filepath.Join(tmp, "src"), filepath.Join(tmp, "out")
	if err := r.write(src); err != nil {
		return err
	}
	// With the go command's own defaults, no -trimpath and no CGO_ENABLED: so the standard
	// library and whatever else the tests themselves are made of is compiled once.
	cmd := exec.CommandContext(ctx, "go", "build", "-o", filepath.Join(out, r.name()), ".")
	cmd.Dir = src
	// No stamp: the cache may lie in a repository that git refuses to read for this user.
	cmd.Env = append(os.Environ(), "GO111MODULE=on", "GOWORK=off", "GOFLAGS=-mod=readonly -buildvcs=false",
		"GOOS="+runtime.GOOS, "GOARCH="+runtime.GOARCH, "GOTMPDIR="+tmp) // half a GB, and /tmp may be in memory
	if home != "" {
		cmd.Env = append(cmd.Env, "HOME="+home)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	dieWithParent(cmd.SysProcAttr)
	runtime.LockOSThread() // see process.live
	defer runtime.UnlockOSThread()
	// The go command passes a kill on to nobody: without a bound, Wait would
	// wait for its compilers' output.
	cmd.WaitDelay = 10 * time.Second
	if said, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", errors.Join(err, context.Cause(ctx)), said)
	}
	if err := flush(filepath.Join(out, r.name())); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(dir), os.Rename(out, dir))
}

// hasBinary reports whether there is one. An empty one is what a power cut has left.
func hasBinary(bin string) bool {
	info, err := os.Stat(bin)
	return err == nil && info.Size() > 0
}

// flush has a file written to its disk, so that a power cut leaves no half of it behind its name.
func flush(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

func (r recipe) write(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, name := range []string{"go.mod", "go.sum", "main.go"} {
		data, err := r.read(path.Join("servers", r.version, name+".tmpl"))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// lock takes the lock file at path, which the kernel frees if we die.
func lock(ctx context.Context, path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o644) // another user may have made it
	if err != nil {
		return nil, noCache(err)
	}
	for {
		// Not the blocking call: it would not end with ctx.
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return func() { f.Close() }, nil
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			f.Close()
			return nil, fmt.Errorf("etcdtest: lock %s: %w", path, err)
		}
		select {
		case <-ctx.Done():
			f.Close()
			return nil, fmt.Errorf("etcdtest: another build holds %s: %w", path, context.Cause(ctx))
		case <-time.After(100 * time.Millisecond):
		}
	}
}
