package manifest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
	"github.com/etcdjoin/etcdjoin/member"
)

// This file keeps a Spec from discarding the settings that another tool has written.

const adoptHint = "to keep and seal a unit or pod, use manifest.ExistingUnit or manifest.ExistingPod; " +
	"otherwise follow \"Taking over a running cluster\" in docs/usage.md"

var errOtherTool = reason.Advise(errors.New("this voter runs with unsealed settings that etcdjoin has not written"), adoptHint)

// checkKeepsSettings returns an error if a start of the member id with the settings next would overwrite a file of another tool,
// or hide the one with which that member has run. It accepts a file that names the Spec's data, if the Spec has all of its settings.
func (h *hostFile) checkKeepsSettings(ctx context.Context, id cluster.ID, next hostSettings) error {
	r, rendered := h.content.(renderedFile)
	if !rendered || r.writtenByHooks() && r.form != Environment { // the Spec may name another environment file than the unit
		return nil
	}
	for _, file := range slices.Backward(r.displacedFiles()) { // a unit comes before its environment file
		if !r.isForeign(file.path) {
			continue
		}
		now, _ := file.load() // an unreadable file names no data
		overwritten := file.path == r.path || hostPath(file.path) == hostPath(r.unitFile)
		runsMember := h.hasDataOf(now) && holdsMember(ctx, now.dataDir(), id)
		switch dropped := droppedSettings(now, r.spec, next); {
		case !overwritten && !runsMember: // such as the unit of a newly installed package
		case !h.hasDataOf(now):
			return reason.Advise(fmt.Errorf("this call would overwrite %s, which etcdjoin has not written", file.path),
				"if another etcd uses that file, "+file.fix+"; if nothing uses it, move it away; "+adoptHint)
		case len(dropped) > 0:
			return reason.Advise(fmt.Errorf("%s has settings that etcdjoin has not written, and that the Spec lacks: %s",
				file.path, reason.Shown(strings.Join(dropped, ", "))), adoptHint)
		case environmentFileOf(file.path) == r.path: // now has the settings of both files
			return nil
		}
	}
	return nil
}

// checkAdopts returns an error if the Spec is faulty, or lacks settings that another tool has written.
func (h *hostFile) checkAdopts(ctx context.Context, start member.StartSpec) error {
	files, err := h.content.filesFor(ctx, start)
	if err != nil {
		return err
	}
	next, _ := h.content.preview(ctx, files) // unknown settings lack all others
	return h.checkKeepsSettings(ctx, start.MemberID, next)
}

// checkSparesOtherTool applies checkKeepsSettings to a start. It only warns if the quorum may need the member.
func (h *hostFile) checkSparesOtherTool(ctx context.Context, start member.StartSpec, next hostSettings) error {
	if h.DataLocked() { // the lock may be that of a backup program
		hostfile.Warn(ctx, h.checkSealedByOtherTool(ctx, cluster.Member{ID: start.MemberID}))
	}
	err := h.checkKeepsSettings(ctx, start.MemberID, next)
	if err != nil && (start.Restart || startsVoter(start) || holdsMember(ctx, h.data, start.MemberID)) {
		warnf(ctx, "%s. The member is started nevertheless, because the quorum may need it, and replaced files are kept as hidden copies",
			reason.Problem(err))
		return nil
	}
	return err
}

// isForeign reports whether path has content that no Start hook has written. Only the unit lacks the member ID.
func (r renderedFile) isForeign(path string) bool {
	data, _ := location{r.form, path}.bytes() // a file that cannot be read cannot be replaced either
	if r.unitFile != "" && path != r.path {
		return len(data) > 0 && !bytes.Contains(data, []byte(unitSignature))
	}
	_, refused := atomicfile.Stat(r.path) // a link has its own error
	return len(data) > 0 && memberIDIn(data) == 0 && refused == nil
}

// hasDataOf reports whether the settings name the config's data.
func (h *hostFile) hasDataOf(now hostSettings) bool {
	return now.dataDir().Dir != "" && now.dataDir().database() == h.data.database()
}

// droppedSettings returns the names of the settings of old that wanted does not mention, and that next lacks or changes.
func droppedSettings(old hostSettings, wanted Spec, next hostSettings) (names []string) {
	ofStart := []string{"name", advertisePeer, "initial-cluster", "initial-cluster-state", tokenSetting}
	all := slices.Concat(mapped(fields, func(f field) string { return f.name }), slices.Sorted(maps.Keys(old.spec.Settings)))
	for _, name := range all {
		was, is := setting.SplitList(old.spec.get(name)), setting.SplitList(next.spec.get(name))
		lacksValue := slices.ContainsFunc(was, func(value string) bool { return !slices.Contains(is, value) })
		if lacksValue && wanted.get(name) == "" && !slices.Contains(ofStart, name) {
			names = append(names, name)
		}
	}
	if old.pod != nil { // etcd ignores an unknown key or variable, but exits on an unknown flag
		names = append(names, filter(slices.Sorted(maps.Keys(old.spec.Unknown)), func(name string) bool { return wanted.Unknown[name] == "" })...)
	}
	if !slices.Contains([]string{"", "root", "0"}, old.account().User) && cmp.Or(wanted.Unit.User, next.account().User) == "" {
		names = append(names, "etcd's user")
	}
	return names
}

// checkSealedByOtherTool returns an error if the voter m has its data on this host, and runs with settings of another tool that show no seal.
func (h *hostFile) checkSealedByOtherTool(ctx context.Context, m cluster.Member) error {
	r, rendered := h.content.(renderedFile)
	if !rendered || m.Learner || r.writtenByHooks() || r.Stopped() || !holdsMember(ctx, h.data, m.ID) {
		return nil
	}
	if now, _ := h.settingsOf(ctx, member.StartSpec{MemberID: m.ID}); now.isSealed() {
		return nil
	}
	return errOtherTool
}

// writtenByHooks reports whether the current files come from a Start hook, possibly with another Spec.
func (r renderedFile) writtenByHooks() bool {
	at := r.location
	if r.unitFile != "" {
		unit, _ := location{SystemdUnit, r.unitFile}.bytes() // an unreadable unit counts as another tool's
		if !bytes.Contains(unit, []byte(unitSignature)) {
			return false
		}
		at.path = environmentFileOf(r.unitFile) // the Spec may name a new file
	}
	data, _ := at.bytes()                                                      // an unreadable file names no member
	mayLackID := r.form == StaticPod && r.spec.Pod.Patch != nil && data != nil // a patch can remove the member ID
	return memberIDIn(data) != 0 || mayLackID
}

// checkNoUnsealingDropIn returns an error if the hooks have sealed their environment file, but a drop-in makes etcd start with
// other settings. Such a drop-in can remain from another tool. A start warns of drop-ins that cannot be read.
func (h *hostFile) checkNoUnsealingDropIn() error {
	r, rendered := h.content.(renderedFile)
	if !rendered || r.unitFile == "" || !r.writtenByHooks() {
		return nil
	}
	own, _ := r.load() // an unreadable file is unsealed, which has its own error
	if merged, err := (editedUnit{"/" + hostPath(r.unitFile)}).load(); err == nil && own.isSealed() && !merged.isSealed() {
		return reason.Advise(fmt.Errorf("%s is not sealed: a drop-in overrides the seal in %s", r.unitFile, r.path),
			"copy the settings from its drop-ins into the Spec, delete them there, run systemctl daemon-reload, and call Restart")
	}
	return nil
}

// warnOfForeignScript warns if the unit that is being sealed starts a script, and another tool has written its settings.
// No start by the hooks has then shown that the script passes their edits on.
func (h *hostFile) warnOfForeignScript(ctx context.Context, now hostSettings, id cluster.ID) {
	_, isUnit := h.content.(editedUnit)
	program := now.spec.Unit.Program
	if !isUnit || now.memberID == id || !isScript(program) {
		return
	}
	advise(ctx, fmt.Errorf("cannot check that the seal in %s takes effect, because the unit starts the script %s. "+
		"If that script sets initial-cluster or initial-cluster-state, etcd ignores the seal, or exits at its next start", h.path, program),
		"before that start, remove both settings from the script if it has them")
}
