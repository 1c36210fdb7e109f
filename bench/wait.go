package main

import (
	"encoding/json"
	"path"
	"strconv"
	"strings"
)

const (
	leaderCalls     = "calls to the leader"
	leaderProposals = "proposals other than the promotion"
)

// runWait gets its figures from a test on the in-memory cluster, because virtual time is
// available only in tests.
func runWait(b *bench) {
	events := b.goCommand("..", "test", "-count=1", "-json", "-run", "^TestACatchUpOfTenMinutesIsCheapForTheLeader$", "./internal/tests/scenario")
	if !strings.Contains(events, `"Action":"attr"`) {
		b.Fatalf("the test in ./internal/tests/scenario reported no figures; check its name in wait.go")
	}
	for line := range strings.Lines(events) {
		var e struct{ Action, Test, Key, Value string }
		if json.Unmarshal([]byte(line), &e) != nil || e.Action != "attr" {
			continue
		}
		n, err := strconv.ParseFloat(e.Value, 64)
		b.must(err)
		what := map[string]string{"calls": leaderCalls, "proposals": leaderProposals}[e.Key]
		b.result.add("ten minutes of catch-up, "+path.Base(e.Test)+" cluster", what, "", ours, n)
	}
}
