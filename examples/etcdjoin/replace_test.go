//go:build unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/examples/etcdjoin/internal/exitcode"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestContinuedReplaceRefusesAnotherOldMember(t *testing.T) {
	for _, renamed := range []bool{false, true} { // earlier versions named the state file differently
		withCluster(t, func(t *testing.T, f *fixture) {
			dir := t.TempDir()
			rest := " m4 " + newURL + " --yes --timeout 1m --state-dir " + dir
			f.Kill(3)
			f.expect(75, "replace m3"+rest)
			assert.Regexp(t, "a voter is missing. Next: .*the same command then restores the voter", f.stderr.String())
			if files, _ := filepath.Glob(dir + "/*.json"); assert.Len(t, files, 1) && renamed {
				require.NoError(t, os.Rename(files[0], files[0][:len(files[0])-len(".json")]+"0.json"))
			}
			f.startWhenAdded()
			f.expect(2, "replace m2"+rest)
			assert.Regexp(t, "(?s)"+dir+".*unfinished replacement of member 3", f.stderr.String())
			f.expect(0, "replace m3"+rest)
			assert.ElementsMatch(t, []string{"m1", "m2", "m4"}, f.voters())
		})
	}
}

func TestRefusedRunIsNotReportedAsDoneAfterMemberDisappears(t *testing.T) {
	for _, args := range []string{"remove m2", "replace m2 m3 " + newURL} {
		withCluster(t, func(t *testing.T, f *fixture) {
			require.NotZero(t, f.run(t.Context(), args))
			require.Empty(t, f.Writes())
			f.Removed(2)
			f.expect(2, args)
			assert.Contains(t, f.stderr.String(), errNoMatch.Error())
		})
	}
}

func TestUnconfirmedReplacementOfLeaderKeepsItsLeadership(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.expect(2, "replace 1 m1 "+newURL)
		assert.Contains(t, f.stderr.String(), "pass --yes")
		assert.Empty(t, f.Writes())
	})
}

func TestPlanAndQuestionAdviseAnotherNameOnlyIfItLetsAddComeFirst(t *testing.T) {
	const advice = "another name lets the add come first"
	withCluster(t, func(t *testing.T, f *fixture) {
		f.expect(0, "plan --replace 3 m3 "+newURL)
		assert.Contains(t, f.stdout.String(), advice)
		f.expect(2, "replace 3 m3 "+newURL)
		assert.Regexp(t, "lowers the tolerated failures.*"+advice, f.stderr.String())
		f.expect(0, "plan --replace 3 m4 "+newURL)
		assert.Contains(t, f.stdout.String(), "order: add first")

		f.expect(2, "replace 3 m3 http://10.0.0.3:2380")
		assert.Regexp(t, "lowers the tolerated failures.*peer URL", f.stderr.String())
		assert.NotContains(t, f.stderr.String(), advice)

		f.Kill(3) // a dead voter blocks the add under any name
		f.expect(0, "plan --replace 3 m3 "+newURL)
		assert.NotContains(t, f.stdout.String(), advice)
	})
}

func TestReplaceKeepsRunningVoterIfKeyOfUnitIsMissing(t *testing.T) {
	const url, keys = "https://10.0.0.4:2380", " --peer-cert-file=%[1]s/cert --peer-key-file=%[1]s/key"
	fakeSystemd(t, "--listen-client-urls=http://10.0.0.4:2379 --advertise-client-urls=http://10.0.0.4:2379 --listen-peer-urls="+url+fmt.Sprintf(keys, t.TempDir()))
	withCluster(t, func(t *testing.T, f *fixture) {
		for _, args := range []string{"plan --replace 3", "replace --yes 3"} {
			f.expect(1, args+" m3 "+url+" --unit sample")
			assert.Regexp(t, "cannot be started on this host: .*peer-cert-file", f.stderr.String())
		}
		assert.Empty(t, f.Writes())
	})
}

func TestExitOfEtcdNeedsAnOperatorOnlyIfVoterIsMissing(t *testing.T) {
	exited := reason.Within(member.ErrNotLive, &cluster.ExitError{Code: 1})
	assert.Equal(t, exitcode.Operator, exitCode(finalIfExitLeftVoterMissing(reason.Within(reason.ErrVoterMissing, exited))))
	assert.Equal(t, exitcode.Retry, exitCode(finalIfExitLeftVoterMissing(exited)))
	assert.Equal(t, exitcode.Retry, exitCode(finalIfExitLeftVoterMissing(reason.Within(reason.ErrVoterMissing, member.ErrNotLive))))
}
