package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// host holds the flags that describe how etcd is started. At most one of the strings is set.
type host struct {
	manifest, unit, program string
	etcdFlags               []string
}

// hooks returns the hooks that the flags select, or the zero Config if another program starts etcd. It
// writes nothing.
func (h host) hooks(ctx context.Context) (member.Config, error) {
	switch {
	case h.manifest != "":
		return staticPodHooks(h.manifest)
	case h.unit != "":
		return systemdHooks(ctx, h.unit)
	case h.program != "":
		return processHooks(ctx, h.program, h.etcdFlags)
	}
	return member.Config{}, nil
}

func staticPodHooks(path string) (member.Config, error) {
	source := path
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) { // manifest.EditStop may have renamed the file
		source = filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".stopped")
	}
	config, _, err := fileHooks(manifest.StaticPod, source)
	config.Start, config.Stop = manifest.EditStart(manifest.StaticPod, path, nil), manifest.EditStop(path)
	return config, err
}

func systemdHooks(ctx context.Context, name string) (member.Config, error) {
	out, err := exec.CommandContext(ctx, "systemctl", "show", "--property=FragmentPath", "--value", name).Output()
	if err != nil {
		return member.Config{}, fmt.Errorf("systemctl show %s: %w", name, err)
	}
	unitFile := strings.TrimSpace(string(out))
	if unitFile == "" || strings.Contains(name, "@") {
		return member.Config{}, fmt.Errorf("unit %s must exist and must not come from a template", name)
	}
	unit, err := manifest.ReadUnit(os.DirFS("/"), unitFile)
	if err != nil {
		return member.Config{}, err
	}
	path := unit.Spec.Unit.EnvironmentFile
	config, spec, err := fileHooks(manifest.Environment, path)
	if path == "" || err == nil && identity(spec) != identity(unit.Spec) {
		err = fmt.Errorf("%s must take etcd's name, data directory and initial settings from one EnvironmentFile", unitFile)
	}
	config.Start, config.Stop = manifest.EditStart(manifest.Environment, path, manifest.SystemdRun(name, nil)), manifest.SystemdStop(unitFile, nil)
	return config, err
}

// identity returns the settings that decide which member etcd starts as.
func identity(s manifest.Spec) [5]string {
	return [...]string{s.Name, s.DataDir, strings.Join(s.AdvertisePeerURLs, ","), s.InitialCluster, s.InitialClusterState}
}

// fileHooks returns all hooks but Start and Stop for an existing file that a join edits.
func fileHooks(form manifest.Form, path string) (config member.Config, spec manifest.Spec, err error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return config, spec, err
	}
	reading, err := manifest.Read(form, path, data)
	if err == nil && reading.Spec.DataDir == "" {
		err = fmt.Errorf("%s must set etcd's data directory", path)
	}
	config = reading.Spec.ConfigFile(path, nil, nil)
	config.MayAdd = func(_ context.Context, m cluster.Member) error { // a trial edit finds errors before the add
		alone := m.Name + "=" + strings.Join(m.PeerURLs, ","+m.Name+"=")
		_, err := manifest.Edit(form, path, data, manifest.Identity(member.StartSpec{Name: m.Name, PeerURLs: m.PeerURLs, InitialCluster: alone}))
		return err
	}
	return config, reading.Spec, err
}

func processHooks(ctx context.Context, program string, flags []string) (member.Config, error) {
	reading, err := manifest.ReadArgs(flags)
	spec := reading.Spec
	switch {
	case err != nil:
		return member.Config{}, err
	case len(reading.Unplaced) > 0:
		return member.Config{}, fmt.Errorf("%s %s", reading.Unplaced[0].What, reading.Unplaced[0].Why)
	case len(spec.Unknown) > 0: // etcd would ignore unknown settings in its config file
		return member.Config{}, fmt.Errorf("unknown etcd flags: %s", slices.Sorted(maps.Keys(spec.Unknown)))
	case !filepath.IsAbs(spec.DataDir):
		return member.Config{}, errors.New("--exec needs an absolute data directory: --exec PROGRAM -- --data-dir=/PATH")
	}
	base := filepath.Clean(spec.DataDir) + ".etcdjoin"
	process := &manifest.Process{Program: program, Log: base + ".log"}
	spec.Bare = false // derive missing URLs from the peer URL
	spec.Version, err = process.Version(ctx)
	return spec.Process(base+".yaml", process), err
}
