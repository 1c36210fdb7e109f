package manifest

import (
	"context"
	"fmt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/datadir"
)

// checkDataIsNotUnmounted finds that the files belong to a member whose data is missing while a disk of /etc/fstab
// is unmounted there. The new member would replace a voter that may be intact.
func (h *hostFile) checkDataIsNotUnmounted(ctx context.Context, _ hookCall) error {
	now, _ := h.currentSettings()             // an unreadable file belongs to no member
	if !now.isSealed() && now.memberID == 0 { // a first start may still mount the disk, as with RequiresMountsFor=
		return nil
	}
	dir := now.dataDir()
	point := datadir.Dir(dir).MissingMount()
	if point == "" {
		return nil
	}
	if data, _ := dir.Inspect(ctx); data.Kind == cluster.DataMember && blankLogIn(ctx, dir) == 0 { // the operation decides on that data
		return nil
	}
	return reason.Advise(fmt.Errorf("the disk that /etc/fstab mounts at %s is not mounted, and it can have the data of this host's member", point),
		"mount that disk, and repeat the call; if it is retired, remove it from /etc/fstab")
}
