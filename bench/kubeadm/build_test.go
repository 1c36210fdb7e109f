package kubeadm

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	// The adapter imports these packages. A change in them must invalidate cached test results.
	_ "github.com/etcdjoin/etcdjoin"
	_ "github.com/etcdjoin/etcdjoin/cluster/clustertest"
	_ "github.com/etcdjoin/etcdjoin/manifest"
)

// execPatched builds these tests with the adapter and replaces the process with the result.
// It returns only if that fails.
func execPatched() error {
	dir, err := os.MkdirTemp("", "kubeadm-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	bin := filepath.Join(dir, "patched.test")
	if _, err := goTestPatched(dir, "-c", "-ldflags=-s -w", "-o", bin, "."); err != nil {
		return err
	}
	os.Setenv(modeVariable, patchedMode)
	return syscall.Exec(bin, append([]string{bin}, os.Args[1:]...), os.Environ())
}

// buildProgram builds the kubeadm program with the adapter.
func buildProgram(path string) error {
	version, err := runGo("list", "-m", "-f", "{{.Version}}", "k8s.io/kubernetes")
	if err != nil {
		return err
	}
	const set = " -X k8s.io/component-base/version."
	flags := "-ldflags=-s -w" + set + "gitVersion=" + version + set + "gitMajor=1" + set + "gitMinor=" + strings.Split(version, ".")[1]
	_, err = goPatched("", "build", "-buildvcs=false", flags, "-o", path, "k8s.io/kubernetes/cmd/kubeadm")
	return err
}

func goTestPatched(parent string, args ...string) (string, error) {
	return goPatched(parent, "test", append([]string{"-vet=off"}, args...)...)
}

// goPatched runs a go command with the adapter in kubeadm. It keeps temporary files below parent.
func goPatched(parent, command string, args ...string) (string, error) {
	source, err := kubeadmSource()
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(parent, "patch-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	overlay, err := writeOverlay(dir, filepath.Join(source, "cmd/kubeadm/app"))
	if err != nil {
		return "", err
	}
	if err := copyModuleFiles(dir, ".."); err != nil {
		return "", err
	}
	modfile := filepath.Join(dir, "go.mod")
	if _, err := runGo("mod", "edit", "-replace=k8s.io/kubernetes="+source, modfile); err != nil {
		return "", err
	}
	return runGo(slices.Concat([]string{command, "-modfile=" + modfile, "-overlay=" + overlay}, args)...)
}

// runGo runs the go command with workspaces turned off, as -modfile requires.
func runGo(args ...string) (string, error) {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "GOWORK=off")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, stderr.Bytes())
	}
	return strings.TrimSpace(string(out)), err
}

// kubeadmSource returns a module with a copy of cmd/kubeadm, because an overlay cannot change
// the module cache. The copy has a fixed path in the user's cache, so it is compiled only once.
func kubeadmSource() (string, error) {
	module, err := runGo("list", "-m", "-f", "{{.Version}} {{.Dir}}", "k8s.io/kubernetes")
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	version, source, _ := strings.Cut(module, " ")
	dir := filepath.Join(cache, "etcdjoin", "kubeadm", version)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	return dir, copyKubeadm(dir, source)
}

// copyKubeadm creates dir by a rename, so that other processes see only a complete copy.
func copyKubeadm(dir, source string) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	tmp, err := os.MkdirTemp(filepath.Dir(dir), ".new-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	if err := os.CopyFS(filepath.Join(tmp, "cmd/kubeadm"), os.DirFS(filepath.Join(source, "cmd/kubeadm"))); err != nil {
		return err
	}
	if err := copyModuleFiles(tmp, source); err != nil {
		return err
	}
	if err := os.Rename(tmp, dir); !errors.Is(err, fs.ErrExist) { // another process may have been faster
		return err
	}
	return nil
}

func copyModuleFiles(to, from string) error {
	for _, name := range []string{"go.mod", "go.sum"} {
		text, err := os.ReadFile(filepath.Join(from, name))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(to, name), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}
