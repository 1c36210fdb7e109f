package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/textfile"
)

// The supervisor starts etcd at a boot before any call, so a refusal does not keep force-new-cluster from splitting the
// cluster. A join therefore deletes that setting. etcd reads it only at its start, so a running server is unaffected.

const forceSetting = "force-new-cluster"

// unforceBeforeStart deletes that setting from the files of a voter that a join starts. If it cannot be deleted, the
// Spec replaces those files, or the later checks refuse them.
func (h *hostFile) unforceBeforeStart(ctx context.Context, c hookCall) error {
	if !c.joinsVoter() {
		return nil
	}
	if h.Audit() == nil {
		_ = h.supervisor.write(ctx, nil) // systemd may still have the setting after an interrupted call; the seal reports an error
		return nil
	}
	if _, found := h.settingsOf(ctx, c.start); !found {
		return nil
	}
	if err := cmp.Or(h.judge(ctx, ofForcedPod, c)...); err != nil {
		return err
	}
	return h.unforce(ctx)
}

// checkPodIsUnforced finds that setting in a pod that may be running, because the kubelet restarts a changed pod.
func (h *hostFile) checkPodIsUnforced(ctx context.Context, c hookCall) error {
	if now, _ := h.settingsOf(ctx, c.start); h.current() != h.path || unlocked(now.dataDir().database()) {
		return nil
	}
	return h.Audit()
}

// unforce deletes that setting, and warns of the deletion. It returns an error only if the files are changed, but the
// supervisor may still have their former content. [hostFile.Audit] reports a setting that remains.
func (h *hostFile) unforce(ctx context.Context) error {
	if h.Audit() == nil {
		return nil
	}
	var files service
	err := whileLocked(ctx, h.current(), func() (err error) {
		if files, err = h.content.unforced(); err != nil {
			return err
		}
		return h.supervisor.write(ctx, files)
	})
	if h.Audit() != nil {
		return nil //nolint:nilerr // the checks report the setting that remains
	}
	paths := strings.Join(mapped(files, func(f managedFile) string { return f.path }), " and ")
	hostfile.Advise(ctx, fmt.Errorf("force-new-cluster was deleted from %s, because each start with it removes all other members", paths), afterForcedStart)
	return err
}

// unforced returns the current file without force-new-cluster.
func (l location) unforced() (service, error) {
	data, err := l.bytes()
	if err != nil {
		return nil, err
	}
	e, err := openEditor(l.form, data)
	if err != nil {
		return nil, err
	}
	for _, f := range e.named(forceSetting) {
		e.remove(f)
	}
	_, err = e.result()
	return service{{l.current(), e.Data, keepMode}}, err
}

// unforced includes the drop-ins. The hooks accept units that Read refuses, so it falls back on the environment file.
func (r renderedUnit) unforced() (service, error) {
	if files, err := (editedUnit{r.unitFile}).unforced(); err == nil {
		return files, nil
	}
	return r.location.unforced()
}

// unforced returns the files of the service that have force-new-cluster, without that setting.
func (e editedUnit) unforced() (service, error) {
	changed := map[string]managedFile{}
	for { // a removal can uncover an earlier value of the variable
		files := service(mapped(slices.Sorted(maps.Keys(changed)), func(path string) managedFile { return changed[path] }))
		u, reading, err := e.scan(files)
		switch {
		case err != nil || reading.Spec.get(forceSetting) != "true":
			return files, err
		case u.configPath != "":
			return location{ConfigFile, u.configPath}.unforced()
		}
		f, found := u.without(u.get(forceSetting))
		if !found {
			return nil, &SourceError{File: e.unitFile, Rule: "takes " + forceSetting + " from a variable that cannot be edited"}
		}
		changed[f.path] = f
	}
}

// without returns the file that has the setting f, after its removal. found is false for a setting in systemd's own
// environment, and for a flag in a variable such as $DAEMON_ARGS.
func (u *unitScan) without(f fileSetting) (_ managedFile, found bool) {
	inVariable := slices.ContainsFunc(u.command, func(w textfile.Word) bool { return w.Remove == nil && strings.Contains(w.Text, f.name) })
	if f.remove == nil || inVariable {
		return managedFile{}, false
	}
	f.remove()
	for path, b := range u.service.Files {
		old := string(b.Data)
		if b.Flush(); string(b.Data) != old {
			return managedFile{path, b.Data, keepMode}, true
		}
	}
	return managedFile{}, false
}

const (
	afterForcedStart = "if etcd has already started with it, as at a boot, " +
		"the other hosts can have writes that this one lacks, so read docs/procedures/recovery.md before one of them joins again"
	forcedClusterHint = "remove that setting now; " + afterForcedStart
)

// Audit implements [hostfile.File]. It returns a warning if the files set force-new-cluster; otherwise nil.
// A running etcd shows no sign of that setting, and a seal does not protect against it.
func (h *hostFile) Audit() error {
	return cmp.Or(h.supervisor.audit(nil), checkNoNewCluster(h.path, h.currentSettings))
}

func checkNoNewCluster(subject string, load func() (hostSettings, error)) error {
	now, _ := load() // some errors come with the settings; Check and Start report them all
	return now.checkNoNewCluster(subject)
}

func (h *hostFile) checkIsUnforced(_ context.Context, c hookCall) error {
	return cmp.Or(c.next.checkNoNewCluster(h.path), h.supervisor.audit(c.files))
}

func (h hostSettings) checkNoNewCluster(subject string) error {
	if h.spec.Settings[forceSetting] != "true" {
		return nil
	}
	return reason.Advise(errors.New(subject+" sets force-new-cluster, so each start of etcd removes all other members "+
		"and can lose acknowledged writes"), forcedClusterHint)
}
