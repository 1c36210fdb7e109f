package manifest

import (
	"cmp"
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

// memberKey labels the member ID in a file, as an annotation or in a comment. A new member ID thus
// changes the file and restarts etcd, even if all settings are the same.
const memberKey = "etcdjoin/member-id"

// fileFor renders the file that starts etcd as this member. The file includes the member ID.
func (s Spec) fileFor(ctx context.Context, form Form, path string, start member.StartSpec) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	s, start = s.keepingToken(readMemberFile(form, path), start)
	s, err := s.For(s.withStableInitialCluster(ctx, form, path, start))
	if err != nil {
		return nil, err
	}
	if err := s.refuseSecondFounding(form, path); err != nil {
		return nil, err
	}
	if form == StaticPod {
		s.Pod = s.Pod.annotated(memberKey, start.MemberID.String())
		return s.Render(form)
	}
	data, err := s.Render(form)
	return append([]byte("# "+memberKey+": "+start.MemberID.String()+"\n"), data...), err
}

// withStableInitialCluster returns start with the initial cluster from the file at path, if the member already has
// data. etcd then ignores the initial cluster, so later membership changes should not cause a
// restart.
func (s Spec) withStableInitialCluster(ctx context.Context, form Form, path string, start member.StartSpec) member.StartSpec {
	info, err := s.dataDir().Inspect(ctx)
	if err != nil || info.Kind != cluster.DataMember || info.MemberID != start.MemberID {
		return start
	}
	start.InitialCluster = cmp.Or(initialClusterForRestart(readMemberFile(form, path).initialCluster, start), onlySelf(start))
	return start
}

// dataDir returns the data directory, with defaults applied.
func (s Spec) dataDir() DataDir {
	s = s.withDefaults()
	return DataDir{Dir: s.DataDir, WALDir: s.WALDir}
}
