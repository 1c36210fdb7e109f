package main

import (
	"context"
	"fmt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

// requireOwnData returns a MayPromote hook that refuses a learner if dir lacks its data. The library
// only warns of that. After a promotion, the next run would take the voter's data for lost.
func requireOwnData(dir member.DataDir) func(context.Context, cluster.Member) error {
	if dir == nil {
		return nil
	}
	return func(ctx context.Context, learner cluster.Member) error {
		data, err := dir.Inspect(ctx)
		if data.Kind == cluster.DataEmpty || data.Kind == cluster.DataMember && data.MemberID != learner.ID {
			return wrongDataDir{learner.ID}
		}
		return err
	}
}

type wrongDataDir struct{ learner cluster.ID }

func (e wrongDataDir) Error() string {
	return fmt.Sprintf("learner %s does not use the data directory that this command has read from etcd's settings", e.learner)
}

func (wrongDataDir) Advice() string {
	return "write the data-dir from etcd's log into its settings as a plain path, then run the command again"
}
