package manifest

import (
	"context"
	"strconv"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
)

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
