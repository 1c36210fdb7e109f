package manifest

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/member"
)

// EditStart returns a start hook for [member.Config], for a file that is maintained by hand or by
// another program. The file at path must exist. The hook changes only the member-specific settings
// (see [Identity] and [Edit]). Then it calls run to start etcd, like [ConfigFileStart]. For a
// static pod, run may be nil, because the kubelet watches the file. For an existing systemd unit,
// use [SystemdRun].
//
// Once the member has data, the file keeps its initial cluster, unless the member's name or peer
// URLs have changed. A client port on localhost then also stays on localhost. The file must set an
// absolute data-dir. Except in a static pod or a JSON file, the hook writes the member ID as a
// comment in the first line, so that a new ID causes a restart. A [SystemdUnit] is refused if one
// of its drop-ins configures etcd.
func EditStart(form Form, path string, run func(ctx context.Context, restart bool) error) func(context.Context, member.StartSpec) error {
	if run == nil {
		run = func(context.Context, bool) error { return nil }
	}
	return func(ctx context.Context, start member.StartSpec) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := restoreStoppedFile(path); err != nil {
			return err
		}
		data, err := editedFor(ctx, form, path, start)
		if err != nil {
			return err
		}
		if form == StaticPod {
			if err := (service{{path, data, fileMode}}).write(ctx); err != nil {
				return err
			}
			return run(ctx, false)
		}
		return service{{path, data, fileMode}}.start(ctx, run)
	}
}

// EditStop returns the stop hook for a static pod that uses [EditStart]. The hook renames the file
// to .NAME.stopped, which the kubelet ignores. The next start restores it. A missing file is
// ignored.
func EditStop(path string) func(context.Context) error {
	return guardStop(StaticPod, path, func(context.Context) error {
		info, err := atomicfile.Stat(path)
		if err != nil || info == nil {
			return err
		}
		if err := os.Rename(path, stoppedName(path)); err != nil {
			return err
		}
		return atomicfile.SyncDir(filepath.Dir(path))
	})
}

func stoppedName(path string) string {
	dir, name := filepath.Split(path)
	return filepath.Join(dir, "."+name+".stopped")
}

// restoreStoppedFile undoes EditStop, unless a new file exists at path.
func restoreStoppedFile(path string) error {
	info, err := atomicfile.Stat(path)
	if err != nil || info != nil {
		return err
	}
	stopped := stoppedName(path)
	if _, err := atomicfile.Stat(stopped); err != nil {
		return err
	}
	err = os.Rename(stopped, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the following read reports the missing file
	}
	return err
}

// editedFor returns the content of the file at path, edited for start.
func editedFor(ctx context.Context, form Form, path string, start member.StartSpec) ([]byte, error) {
	old, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	reading, err := Read(form, path, old)
	if err != nil {
		return nil, err
	}
	if reading.Spec.DataDir == "" {
		return nil, &SourceError{File: path, Rule: "must set data-dir: otherwise the location of the data depends on etcd's working directory"}
	}
	if s := reading.Spec; !filepath.IsAbs(s.DataDir) || !filepath.IsAbs(cmp.Or(s.WALDir, s.DataDir)) {
		return nil, &SourceError{File: path, Rule: "data-dir and wal-dir must be absolute paths, because etcd's working directory is unknown"}
	}
	if form == SystemdUnit {
		if err := checkDropIns(path); err != nil {
			return nil, err
		}
	}
	info, err := reading.Spec.dataDir().Inspect(ctx)
	if err != nil {
		return nil, err
	}
	port := openLocalPort
	if info.Kind == cluster.DataMember && info.MemberID == start.MemberID {
		port = keepLocalPort
		start.InitialCluster = initialClusterForRestart(reading.Spec.InitialCluster, start)
	}
	edited, err := editFile(form, path, old, Identity(start), port)
	if err != nil || form == StaticPod {
		return edited, err
	}
	return withID(edited, start.MemberID), nil
}

var overridesEtcd = regexp.MustCompile(`(?m)^\s*(ExecStart|EnvironmentFile|WorkingDirectory)\s*=|^[^#;\n]*\bETCD_`)

// checkDropIns refuses a unit if a drop-in could override the edited settings.
func checkDropIns(unit string) error {
	root := os.DirFS("/")
	abs, err := filepath.Abs(unit)
	for _, name := range dropIns(root, inRoot(filepath.ToSlash(abs))) {
		if b := readText(root, name); b.err != nil || overridesEtcd.Match(b.data) {
			return cmp.Or(b.err, inFile(fault(0, "the drop-in /%s also configures etcd: move its settings into the unit", name), unit))
		}
	}
	return err
}

// withID writes the member's ID as a comment in the first line, after a byte order mark.
func withID(data []byte, id cluster.ID) []byte {
	b := &buffer{data: data}
	start := b.skip(0, byteOrderMark)
	if b.has(b.skip(start, whiteSpace), "{") {
		return data
	}
	if b.has(start, "# "+memberKey+": ") {
		b.removeLines(start, start)
	}
	b.splice(start, start, "# "+memberKey+": "+id.String()+b.newline())
	b.flush()
	return b.data
}

// SystemdRun returns a run function for [EditStart] and [ConfigFileStart]. It starts the existing
// systemd unit with the given name, without waiting for etcd. A nil run means [Exec].
func SystemdRun(unit string, run Runner) func(ctx context.Context, restart bool) error {
	return func(ctx context.Context, restart bool) error {
		return run.systemctl(ctx, startCommands(unit, restart))
	}
}
