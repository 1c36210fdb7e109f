package manifest

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/initialcluster"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestStartHooksUpdateInitialClusterIfOwnPeerURLOrNameChanges(t *testing.T) {
	level.Need(t, level.Medium)
	const a, b, c = "http://10.0.0.1:2380", "http://10.0.0.2:2380", "http://10.0.0.9:2380"
	restart := func(name, initial string, urls ...string) member.StartSpec {
		return member.StartSpec{Name: name, PeerURLs: urls, InitialCluster: initial, MemberID: voter.MemberID, ClusterID: voter.ClusterID, Restart: true}
	}
	for name, next := range map[string]member.StartSpec{
		"moved":                     restart("m1", "m1="+c+",m2="+b, c),
		"moved without quorum":      restart("m1", "", c),
		"renamed":                   restart("new", "m2="+b+",new="+a, a),
		"renamed without quorum":    restart("new", "", a),
		"address of another member": restart("m1", "", b),
		"name of another member":    restart("m2", "", a),
		"second URL":                restart("m1", "", a, c),
	} {
		for _, form := range []string{"static pod", "config file", "systemd"} {
			for _, edit := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/%s/edit_%t", name, form, edit), func(t *testing.T) {
					spec := hookSpec(t)
					withData(t, spec)
					h := hooks(t, spec)[form]
					require.NoError(t, h.start(t.Context(), restart("m1", "m1="+a+",m2="+b, a)))
					if edit {
						h.start = EditStart(h.form, h.path, func(context.Context, bool) error { return nil })
					}
					require.NoError(t, h.start(t.Context(), next))
					written := read(t, h.path)
					reading, err := Read(h.form, h.path, []byte(written))
					require.NoError(t, err)
					initial, err := initialcluster.Parse(reading.Spec.InitialCluster)
					require.NoError(t, err)
					assert.Contains(t, initial, InitialMember{Name: next.Name, PeerURLs: next.PeerURLs})

					later := next
					later.InitialCluster = reading.Spec.InitialCluster + ",m7=http://10.0.0.7:2380"
					require.NoError(t, h.start(t.Context(), later))
					assert.Equal(t, written, read(t, h.path), "another member's join causes no restart")
				})
			}
		}
	}
}

func TestStartHooksRecreateMissingFileOnRestartWithoutMemberList(t *testing.T) {
	spec := hookSpec(t)
	withData(t, spec)
	for form, h := range hooks(t, spec) {
		require.NoError(t, h.start(t.Context(), asFixtureRestart(member.StartSpec{Name: first.Name, PeerURLs: first.PeerURLs})), form)
		assert.Contains(t, read(t, h.path), first.Name+"="+first.PeerURLs[0], form)
	}
}
