package manifest

import (
	"errors"
	"fmt"
	"hash/crc32"
)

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
