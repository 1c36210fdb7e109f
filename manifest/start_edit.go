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

// EditStart is a start hook for [member.Config] that keeps the file at path, which
// must be there, and changes in it only what a start decides (see [Identity] and
// [Edit]): for files that people write, or other programs. Then it calls run, as
// [ConfigFileStart] does: what has etcd run from the file. For a static pod run may
// be nil, since the kubelet watches the file. [SystemdRun] is one for a unit that is
// there.
//
// Once the member has its data, the initial cluster of the file is kept, unless the
// member's name or peer URLs have changed, and a client port on localhost stays there. A config
// file or an environment file gets a comment in its first line with the member's
// ID, so that another member's file is another file; a config file in JSON has no
// place for it. The file must set an absolute data-dir. A [SystemdUnit] gets the
// comment too, and is refused if one of its drop-ins configures etcd.
func EditStart(form Form, path string, run func(ctx context.Context, restart bool) error) func(context.Context, member.StartSpec) error {
	if run == nil {
		run = func(context.Context, bool) error { return nil }
	}
	return func(ctx context.Context, start member.StartSpec) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := putBack(path); err != nil {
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

// EditStop is the stop hook that belongs to [EditStart] of a static pod: it moves
// the file to .NAME.stopped beside it, which the kubelet ignores, and the next
// start moves it back. A file that is missing is no error.
func EditStop(path string) func(context.Context) error {
	return guardStop(StaticPod, path, func(context.Context) error {
		info, err := atomicfile.Look(path)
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

// putBack undoes EditStop, unless a new file exists at path.
func putBack(path string) error {
	info, err := atomicfile.Look(path)
	if err != nil || info != nil {
		return err
	}
	stopped := stoppedName(path)
	if _, err := atomicfile.Look(stopped); err != nil {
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
		return nil, &SourceError{File: path, Rule: "must say data-dir: etcd would keep its data in the directory it happens to be started in"}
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
