package member

import (
	"context"

	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// clearData carries out DoArchive for the data in c.
func (h *host) clearData(ctx context.Context, c decide.Case, started bool, why string) error {
	_, err := h.retire(ctx, c.Data.MemberID, started, why)
	return err
}
