package member

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// hostEvidence reads which member runs on this host, if the caller wants a running one removed as this host's.
func (r *reader) hostEvidence(ctx context.Context, c decide.Case) (h decide.Host) {
	if c.Claimed().ID == 0 {
		return h
	}
	if r.joining() {
		h.Data = c.Data
	} else {
		h.Data, h.DataErr = inspect(ctx, r.dataDir)
		if h.DataErr != nil { // a broken disk may be the reason for the removal
			h.Data = cluster.DataInfo{}
		}
	}
	file := r.config.HostFile
	if file == nil {
		return h
	}
	h.FileFor = file.WrittenFor()
	for _, m := range c.Snapshot.Members {
		if file.Starts(m.PeerURLs) {
			h.FileStarts = append(h.FileStarts, m.ID)
		}
	}
	return h
}
