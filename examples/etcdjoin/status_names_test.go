package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestListedNameIsPrintedAsVisibleText(t *testing.T) {
	for name, want := range map[string]string{
		"a\n\x1b[31mb\r": `a\n\x1b[31mb\r`,
		"a\tb\u009b":     `a\tb\u009b`,
		"узел-1":         "узел-1",
		"etcd:1@host":    "etcd:1@host",
		`a"$(b)%s\`:      `a"$(b)%s\`,
	} {
		m := cluster.Member{ID: 1, Name: name, PeerURLs: []string{"http://192.0.2.1:2380"}}
		status := statusReport{Snapshot: cluster.Snapshot{Members: []cluster.Seen{{Member: m}}}}.String()
		assert.Contains(t, status, "\n"+want+" ")
		assert.Equal(t, 2, strings.Count(status, "\n"), "a heading, one member and a summary")
		assert.Contains(t, m.String(), "("+want+", ")
		failure := &member.JoinError{Verb: member.VerbRemove, Name: name, Err: errors.New(name)}
		assert.NotRegexp(t, "[\n\r\x1b\u009b]", failure.Error())
	}
}
