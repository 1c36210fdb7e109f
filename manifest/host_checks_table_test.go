package manifest

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/member"
)

// refusalOf returns the first finding that refuses an add, and warns of the others.
func refusalOf(ctx context.Context, found error) error {
	return cmp.Or(hookCall{stake: noVote}.weigh(ctx, noVote, found)...)
}

// everyCheckFinds runs the package's tests, and fails if a row of hostChecks has found nothing in any of them.
type everyCheckFinds struct{ *testing.M }

func (m everyCheckFinds) Run() int {
	var found sync.Map
	for _, checks := range hostChecks {
		for i, check := range checks {
			checks[i].run = func(h *hostFile, ctx context.Context, c hookCall) error {
				err := check.run(h, ctx, c)
				if err != nil {
					found.Store(check.finds, true)
				}
				return err
			}
		}
	}
	code := m.M.Run()
	selects := func(name string) bool { return flag.Lookup("test."+name).Value.String() != "" }
	ranAll := !slices.ContainsFunc([]string{"run", "skip", "list", "fuzz"}, selects) && level.Has(level.Medium) && runtime.GOOS == "linux" && os.Geteuid() == 0
	for _, check := range checksInOrder() {
		if _, tested := found.Load(check.finds); ranAll && !tested {
			fmt.Printf("--- FAIL: no test makes this row of hostChecks find a fault: %s\n", check.finds)
			code = 1
		}
	}
	return code
}

func checksInOrder() (all []hostCheck) {
	for _, at := range slices.Sorted(maps.Keys(hostChecks)) {
		all = append(all, hostChecks[at]...)
	}
	return all
}

const checksPage = `# The checks of a host

Use this page to see which fault of a host stops which call. It applies to the ready-made hooks of package ` + "`manifest`" + `.
The [rules](rules.md) decide about the cluster.

| occasion | moment |
|---|---|
| found | before a founding or a rebuild |
| add | before the add, or before the removal that precedes it |
| preview | before a join starts a listed member |
| start | in the ` + "`Start`" + ` hook, which also runs if another program has added the member |
| restart | before ` + "`Restart`" + ` stops the voter |
| running | in a join that finds its member running; a refusal leaves it running, and is only a warning with the option SkipSeal |
| seal | when a call seals the files; after a refusal, they count as unsealed |

The *stake* is what a refusal would keep stopped: no voter, a spare voter beside a quorum, or a voter that the quorum may need.
A voter without data, and the stopped voter of a ` + "`Restart`" + `, count as needed.

| cell | meaning |
|---|---|
| refuses | It refuses at every stake. |
| unless needed | It refuses, but only warns if the quorum may need the voter. |
| unless voter | It refuses, but only warns if that would keep any voter stopped. |
| warns | It never refuses. |

A check refuses only a certain fault, and warns of a doubtful one:

- A proxy, another network namespace or an unreadable file can leave a doubt.
- Some faults only make the new server exit, such as overlapping listeners. They refuse only if the call gives up a running voter, or if the quorum needs the new one.
- The program may still repair some of those, such as a TLS file, a masked unit, or data that cannot be archived. So they only warn in a ` + "`Replace`" + `
  if the program has changed the config's ` + "`Start`" + `, stop hook or ` + "`DataDir`" + `, or has passed a ` + "`Runner`" + ` or a ` + "`run`" + ` function.

If a member keeps its files, as a voter does at a boot, the checks of new files and of their addresses do not run.

A check changes nothing. These refusals have no row:

- A founding inspects the data to choose between a new cluster and a restart. It refuses lost, damaged and foreign data in that choice.
- A founding tests its client's certificate after the start, because that needs the running server.
- A rebuild checks that the files belong to its member, and that it can replace the data and listen, while it reads the installation.
- The hook reads the member list again right before it writes a blank log, and refuses a member that has run by then.
- A supervisor refuses in its start if an earlier child still runs with other settings, or if another unit on the data sets force-new-cluster.
- A change can fail itself: producing or writing a file, a command of the supervisor, or archiving hidden data.
- The stop hook checks only that the file starts the member that it must stop.

This page is generated from [host_checks_table.go](../../manifest/host_checks_table.go) by ` + "`go test ./manifest -run ChecksPage -update`" + `.
The tests of that package fail if no test makes a row find its fault.

| the check finds that | only with | found | add | preview | start | restart | running | seal |
|---|---|---|---|---|---|---|---|---|
`

func TestChecksPageShowsTable(t *testing.T) {
	words := map[stake]string{warns: "warns", noVote: "unless voter", spareVoter: "unless needed", neededVoter: "refuses"}
	page := checksPage
	for _, check := range checksInOrder() {
		row := mapped(check.cells[:], func(limit stake) string { return words[limit] })
		conditions := mapped(check.only, func(c condition) string { return c.name })
		page += "| " + check.finds + " | " + strings.Join(conditions, "; ") + " | " + strings.Join(row, " | ") + " |\n"
	}
	checkGolden(t, "../internal/decide/checks.md", page)
}

func TestStakeIsWhatRefusalKeepsStopped(t *testing.T) {
	listed := func(learner bool) member.StartSpec {
		return member.StartSpec{MemberID: 7, Members: []cluster.Member{{ID: 7, Learner: learner}}}
	}
	for name, tc := range map[string]struct {
		at              occasion
		start           member.StartSpec
		runs, hasQuorum bool
		want            stake
	}{
		"an add":                       {at: atAdd, want: noVote},
		"a learner":                    {at: atStart, start: listed(true), want: noVote},
		"a founder":                    {at: atStart, start: member.StartSpec{MemberID: 7}, want: noVote},
		"a voter beside a quorum":      {at: atStart, start: listed(false), hasQuorum: true, want: spareVoter},
		"a voter without a quorum":     {at: atStart, start: listed(false), want: neededVoter},
		"data without a member list":   {at: atStart, start: member.StartSpec{MemberID: 7, Restart: true}, want: neededVoter},
		"a Restart of a running voter": {at: atRestart, start: listed(false), runs: true, want: noVote},
		"a Restart of a stopped voter": {at: atRestart, start: listed(false), want: neededVoter},
	} {
		ctx := hostfile.With(t.Context(), func(c *hostfile.StartCall) { c.HasQuorum = tc.hasQuorum })
		assert.Equal(t, tc.want, editedAt(location{ConfigFile, "etcd.yaml"}, nil).newCall(ctx, tc.at, tc.start, tc.runs).stake, name)
	}
}

func TestFindingRefusesOnlyIfCertainAndWithinLimit(t *testing.T) {
	givesUpVoter := hostfile.CheckCall{RunningVoter: cluster.Seen{ID: 1}, Unwrapped: true}
	for name, tc := range map[string]struct {
		call    hookCall
		limit   stake
		kind    finding.Kind
		refuses bool
	}{
		"at the limit":                {hookCall{stake: spareVoter}, spareVoter, finding.Certain, true},
		"above the limit":             {hookCall{stake: neededVoter}, spareVoter, finding.Certain, false},
		"a row that warns":            {hookCall{stake: noVote}, warns, finding.Certain, false},
		"a doubt":                     {hookCall{stake: noVote, CheckCall: givesUpVoter}, neededVoter, finding.Doubtful, false},
		"repairable by a wrapper":     {hookCall{stake: noVote}, neededVoter, finding.Repairable, false},
		"repairable, but not wrapped": {hookCall{stake: noVote, CheckCall: givesUpVoter}, neededVoter, finding.Repairable, true},
	} {
		var refusals []error
		warned := warningsDuring(t, func(ctx context.Context) {
			refusals = tc.call.weigh(ctx, tc.limit, finding.As(tc.kind, assert.AnError))
		})
		if tc.refuses {
			assert.Equal(t, []error{assert.AnError}, refusals, name)
			assert.Empty(t, warned, name)
		} else {
			assert.Empty(t, refusals, name)
			assert.Contains(t, warned, assert.AnError.Error(), name)
		}
	}
}
