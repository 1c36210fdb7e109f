package manifest

import (
	"context"
	"fmt"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/member"
)

// checkNameIsFree returns an error if start would rename the member of the settings now, and another member has that name.
// It reads the names from the data, because start.Members has made them unique, and the cluster may be unreadable.
func checkNameIsFree(ctx context.Context, start member.StartSpec, now hostSettings) error {
	if now.own().Name == start.Name {
		return nil
	}
	data, _ := now.dataDir().Inspect(ctx) // unreadable data names no member
	if !slices.ContainsFunc(data.Members, func(m cluster.Member) bool { return m.ID != start.MemberID && m.Name == start.Name }) {
		return nil
	}
	return reason.Advise(fmt.Errorf("another member has the name %q, so this voter keeps its name and its files", start.Name),
		"correct the name, which may come from another host")
}
