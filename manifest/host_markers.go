package manifest

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
)

// The hooks keep their state in hidden files beside the file NAME, so that any process can continue their work.
// Earlier versions use the same names.
//
//	file                 meaning                                  created by      removed by
//	.NAME.stopped        the pod's file; etcd must stay stopped   EditStop        unhide, remove
//	.NAME.sealing        the pod's file; etcd restarts sealed     hideForSealing  unhide, EditStop, remove
//	.NAME.stopping       the kubelet may still stop the pod       hideForSealing  advance, remove; InTurn if it has expired
//	                     the same, until another server runs      stopMember      forgetStop, remove, InTurn
//	.NAME.lock           a sealing or a promotion has its turn    InTurn          InTurn
//	.NAME.restart        etcd must restart for changed files      markRestart     service.start, runProcess
//	.NAME.reload         the supervisor must read changed files   writeAndReload  finishReload
//	.NAME.untried        the voter has not served with its files  markUntried     Served, service.start, remove
//	.NAME.blank          that learner has got a blank log         writeBlankLog   Served, remove
//	.NAME.given-up       this host has given up that member       GiveUp          ForgetGivenUp
//	.NAME.state          the default Config.State                 defaultState    defaultState
//	.NAME.failed         a start with this copy has kept a lock   module embedded the same
//	.NAME.replaced-HASH  a copy of a file that a Spec replaced    keepCopies      the user

func stoppedName(path string) string  { return hiddenName(path, "stopped") }
func sealingName(path string) string  { return hiddenName(path, "sealing") }
func stoppingName(path string) string { return hiddenName(path, "stopping") }
func lockName(path string) string     { return hiddenName(path, "lock") }
func restartName(path string) string  { return hiddenName(path, "restart") }
func reloadName(path string) string   { return hiddenName(path, "reload") }
func blankName(path string) string    { return hiddenName(path, "blank") }
func untriedName(path string) string  { return hiddenName(path, "untried") }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// hiddenName returns the path .NAME.suffix beside path. The kubelet and systemd ignore such files.
func hiddenName(path, suffix string) string {
	dir, name := filepath.Split(path)
	return filepath.Join(dir, "."+name+"."+suffix)
}

// A stopCause is the content of .NAME.stopping. It decides whether that file still counts when the pod's file is back.
type stopCause string

const (
	// forSealing still counts, because an interrupted sealing puts the pod's file back before etcd has ended.
	// The Stop hook of an earlier version wrote it too.
	forSealing stopCause = ""
	// byStopHook is followed by the result of runningServer. It counts until another server runs.
	byStopHook stopCause = "stopped\n"
)

func (l location) markStopping(cause stopCause) error {
	_, err := WriteFile(stoppingName(l.path), []byte(cause))
	return err
}

// stopCause returns the cause in .NAME.stopping; forSealing, the cautious one, if that file is unreadable.
func (l location) stopCause() stopCause {
	content, _ := location{l.form, stoppingName(l.path)}.bytes()
	return stopCause(content)
}

// current returns the path at which the file is now. A pod's file is hidden while the pod is
// being sealed, and after [EditStop].
func (l location) current() string {
	for _, path := range []string{l.path, sealingName(l.path), stoppedName(l.path)} {
		if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
			return path
		}
	}
	return l.path
}

// atCurrentPath returns the files with the path at which the first one is now.
func (l location) atCurrentPath(files service) service {
	files = slices.Clone(files)
	files[0].path = l.current()
	return files
}

// whileCurrentLocked is like whileLocked, and follows the file if another call hides or restores it in the meantime.
func (l location) whileCurrentLocked(ctx context.Context, f func() error) error {
	path, moved := l.current(), false
	err := whileLocked(ctx, path, func() error {
		moved = l.current() != path
		if moved {
			return nil
		}
		return f()
	})
	if moved {
		return l.whileCurrentLocked(ctx, f)
	}
	return err
}

// unhide moves a hidden file back to its path. It also succeeds if another call does so first.
func (l location) unhide() error {
	if hidden := l.current(); hidden != l.path {
		err := atomicfile.Rename(hidden, l.path)
		if errors.Is(err, os.ErrNotExist) {
			_, err = os.Lstat(l.path)
		}
		return err
	}
	// A hidden copy is left if another program has written the file during an interrupted sealing.
	if exists(sealingName(l.path)) {
		return atomicfile.Remove(sealingName(l.path))
	}
	return nil
}

// SealedFor implements [hostfile.File].
func (h *hostFile) SealedFor() cluster.ID {
	now, _ := h.currentSettings() // an unreadable file is unsealed
	id := h.WrittenFor()
	if !now.isSealed() || blankLogIn(context.Background(), now.dataDir()) == id { // the member of a blank log has not joined here
		return 0
	}
	return id
}

// HowToForget implements [hostfile.File]. Only a Spec can render a deleted file again.
func (h *hostFile) HowToForget() string {
	if h.rendered == nil {
		return "delete each line with " + memberKey + " from " + h.current()
	}
	return "delete " + h.current()
}

// GiveUp implements [hostfile.File].
func (h *hostFile) GiveUp(id cluster.ID) error { return recordID(givenUpName(h.path), id) }

func recordID(path string, id cluster.ID) error {
	_, err := WriteFile(path, []byte(id.String()+"\n"))
	return err
}

// GivenUp implements [hostfile.File].
func (h *hostFile) GivenUp() cluster.ID { return h.recordedID(givenUpName(h.path)) }

func (h *hostFile) recordedID(path string) cluster.ID {
	record, _ := location{h.form, path}.bytes() // an unreadable record names no member
	id, err := strconv.ParseUint(strings.TrimSpace(string(record)), 16, 64)
	if err != nil {
		return 0
	}
	return cluster.ID(id)
}

// ForgetGivenUp implements [hostfile.File].
func (h *hostFile) ForgetGivenUp() error {
	if !exists(givenUpName(h.path)) {
		return nil
	}
	return atomicfile.Remove(givenUpName(h.path))
}

func givenUpName(path string) string { return hiddenName(path, "given-up") }

// markUntried records that the files of a voter are about to get settings with which it has never served.
func (h *hostFile) markUntried(c hookCall) error {
	if h.rendered == nil || !c.joinsVoter() && !c.InRestart {
		return nil
	}
	files := h.atCurrentPath(c.files)
	if changes, _ := files.needsRestart(); !changes { // the write reports an error
		return nil
	}
	_, err := WriteFile(untriedName(h.path), []byte(checksum(files[0].data)+"\n"))
	return err
}

// isUntried reports whether the marker applies to the current file, and so a person has not repaired that file since.
// An empty marker applies to any content.
func (h *hostFile) isUntried() bool {
	marker, err := location{h.form, untriedName(h.path)}.bytes()
	data, _ := h.bytes() // an unreadable file is replaced anyway
	return err == nil && (len(marker) == 0 || string(marker) == checksum(data)+"\n")
}

// Served implements [hostfile.File].
func (h *hostFile) Served() {
	_ = os.Remove(blankName(h.path))  // it has no effect on a member that has run
	if !exists(restartName(h.path)) { // otherwise the old server may have responded
		_ = os.Remove(untriedName(h.path)) // the next join tries again
	}
}

// keepCopies saves the files that the hooks are about to replace or delete, unless the Spec can render them again.
// An edit needs no copy, because it keeps the rest of the file.
func (h *hostFile) keepCopies() (err error) {
	if h.rendered == nil {
		return nil
	}
	if now, _ := h.currentSettings(); !h.rendered.reproduces(now.own()) { // the Spec cannot render an unreadable file
		err = h.keepCopy()
	}
	if unit := h.changedUnit(); unit != "" {
		err = errors.Join(err, location{SystemdUnit, unit}.keepCopy())
	}
	return err
}

// keepCopy writes the hidden file .NAME.replaced-HASH. Equal content gets the same name, so repeated calls add no file.
func (l location) keepCopy() (err error) {
	if data, _ := l.bytes(); len(data) > 0 { // a file that cannot be read cannot be replaced either
		_, err = WriteFile(hiddenName(l.path, "replaced-"+checksum(data)), data)
	}
	return err
}

func checksum(data []byte) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE(data)) }
