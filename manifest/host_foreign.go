package manifest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// warnOfForeignSettings warns if the member id has its data on this host, but runs with settings from another tool, which
// the hooks may be unable to seal. It is silent if it finds neither a server nor a file with those settings, because
// that is normal on a new system disk.
func (r renderedFile) warnOfForeignSettings(ctx context.Context, id cluster.ID, responds bool) {
	if r.writtenByHooks() || r.Stopped() {
		return
	}
	dir := r.spec.dataDirIn(r.form)
	exists := func(f displacedFile) bool { _, err := os.Lstat(f.path); return err == nil }
	hasOtherSettings := responds || locked(dir.database()) || slices.ContainsFunc(r.displacedFiles(), exists)
	if !hasOtherSettings || !holdsMember(ctx, dir, id) {
		return
	}
	advise(ctx, fmt.Errorf("this member has run with settings that etcdjoin has not written. If those are not sealed and its data is lost, "+
		"etcd restarts empty and can lose acknowledged writes. A start by etcdjoin discards them, and uses %s", cmp.Or(r.unitFile, r.path)),
		"to keep and seal a unit or pod, use manifest.ExistingUnit or manifest.ExistingPod; "+
			"otherwise follow \"Taking over a running cluster\" in docs/usage.md")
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

// warnOfUnsealingDropIn warns if the hooks have sealed their environment file, but a drop-in makes etcd start with
// other settings. Such a drop-in can remain from another tool. A start warns of drop-ins that cannot be read.
func (r renderedFile) warnOfUnsealingDropIn(ctx context.Context) {
	if r.unitFile == "" || !r.writtenByHooks() {
		return
	}
	own, _ := r.load() // an unreadable file is unsealed, which has its own warning
	merged, err := editedUnit{"/" + hostPath(r.unitFile)}.load()
	if err == nil && own.isSealed() && !merged.isSealed() {
		advise(ctx, fmt.Errorf("%s is not sealed: a drop-in overrides the seal in %s. If its data is lost, "+
			"etcd restarts empty and can lose acknowledged writes", r.unitFile, r.path),
			"copy the settings from its drop-ins into the Spec, delete them there, run systemctl daemon-reload, and call Restart")
	}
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
