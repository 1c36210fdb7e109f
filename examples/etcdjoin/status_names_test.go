package main

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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

// Some deployments close their client ports to other hosts, or let every member advertise the same loopback URL.
func TestStatusWarnsOfVoterOnPeerPortOnlyIfTLSFailsOnItsClientPort(t *testing.T) {
	for clientErr, warns := range map[error]bool{
		errors.New("x509: certificate has expired or is not yet valid"):       true,
		errors.New("x509: certificate is valid for 192.0.2.9, not 192.0.2.1"): true,
		errors.New("connection refused"):                                      false,
		cluster.ErrWrongServer:                                                false,
	} {
		voter := cluster.Seen{ID: 1, Name: "m1", Way: cluster.PeerPort, Err: clientErr}
		report := statusReport{Snapshot: cluster.Snapshot{Members: []cluster.Seen{voter}}.Shown()}
		_, warning, warned := strings.Cut(report.String(), "\nwarning: ")
		assert.Equal(t, warns, warned, clientErr)
		if warns {
			assert.Regexp(t, "m1.*only on its peer port: "+clientErr.Error(), warning)
		}
		encoded, err := json.Marshal(report)
		require.NoError(t, err)
		assert.NotContains(t, string(encoded), "only on its peer port")
	}
}
