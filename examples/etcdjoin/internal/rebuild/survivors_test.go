package rebuild

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
)

func TestSurvivorIsReportedAsNewerOnlyIfSourceLacksItsWrites(t *testing.T) {
	for name, c := range map[string]struct {
		own, other position
		err        error
		want       string
	}{
		"higher revision":              {position{5, 0}, position{6, 0}, nil, "m2.* has newer data"},
		"same revision, higher index":  {position{5, 9}, position{5, 10}, nil, "^$"},
		"lower revision":               {position{5, 0}, position{4, 10}, nil, "^$"},
		"unapplied log has the writes": {position{5, 10}, position{6, 10}, nil, "^$"},
		"unapplied log is shorter":     {position{5, 9}, position{6, 10}, nil, "m2.* has newer data"},
		"unapplied log, unknown index": {position{5, 9}, position{6, 0}, nil, "m2.* may have newer data"},
		"failed request":               {position{5, 0}, position{}, errors.New("bad certificate"), "cannot compare.*m2.*bad certificate"},
	} {
		assert.Regexp(t, c.want, compareSurvivor(cluster.Member{ID: 2, Name: "m2"}, c.own, c.other, c.err), name)
	}
}

func FuzzParseRevision(f *testing.F) {
	f.Add(`{"header":{"revision":7},"hash":1,"compact_revision":-1}`)
	f.Add(`{"header":{"revision":-1}}`)
	f.Add(`<html>`)
	f.Fuzz(func(t *testing.T, body string) {
		revision, err := parseRevision(strings.NewReader(body))
		assert.Equal(t, err == nil, revision > 0)
	})
}
