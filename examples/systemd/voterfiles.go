package main

import (
	"context"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// keepVoterFiles returns a config for Join that starts a voter with its existing files, unless it has moved, or etcd has
// exited with them. Otherwise the boot after a power cut would give the settings of a failed apply to all voters at once.
// Repeat a failed Join, because the first call can come before that exit.
func keepVoterFiles(config member.Config, run manifest.Runner) member.Config {
	writeAndStart, onlyStart := config.Start, manifest.SystemdRun("etcd.service", run)
	config.Start = func(ctx context.Context, start member.StartSpec) error {
		isLearner := slices.ContainsFunc(start.Members, func(m cluster.Member) bool { return m.ID == start.MemberID && m.Learner })
		isVoterWithData := start.Restart && !isLearner
		if !isVoterWithData || hasMoved(ctx, config.DataDir, start) || config.Exited(ctx) != nil {
			return writeAndStart(ctx, start)
		}
		if err := onlyStart(ctx, false); err != nil { // a new system disk has no unit
			return writeAndStart(ctx, start)
		}
		return nil
	}
	return config
}

// hasMoved reports whether the member's data lists it with other peer URLs than those of this start. With its
// existing files, etcd would then listen on the former address.
func hasMoved(ctx context.Context, dir member.DataDir, start member.StartSpec) bool {
	data, _ := dir.Inspect(ctx) // unreadable data shows no move
	return slices.ContainsFunc(data.Members, func(saved cluster.Member) bool {
		_, same := cluster.Snapshot{Members: []cluster.Seen{{Member: saved}}}.ByURLs(start.PeerURLs) // in any spelling
		return saved.ID == start.MemberID && !same
	})
}
