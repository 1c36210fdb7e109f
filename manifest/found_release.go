package manifest

import (
	"context"
	"fmt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/member"
)

// checkRelease returns an error if config.ServerVersion cannot read the first member's existing data.
func checkRelease(ctx context.Context, config member.Config, start member.StartSpec) error {
	dir, ok := config.DataDir.(cluster.FormatReader)
	if !ok || config.ServerVersion.IsZero() {
		return nil
	}
	format, _ := dir.Format(ctx) // an unreadable format is accepted; etcd then reports any problem
	goal := decide.Goal{Policy: decide.Policy{ServerVersion: config.ServerVersion, AcceptHazards: config.AcceptHazards}}
	founder := cluster.Member{ID: start.MemberID, Name: start.Name, PeerURLs: start.PeerURLs}
	if err := decide.CheckFormat(decide.Case{Goal: goal}, founder, format); err != nil {
		return reason.Advise(fmt.Errorf("%w. etcd was not started", err), reason.Hint(err))
	}
	return nil
}
