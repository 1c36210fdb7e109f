package decide

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestURLCheckReportsOccupiedURLOrWarning(t *testing.T) {
	replies := func(r ...cluster.Reply) URLCheck { return URLCheck{URL: "http://d:2380", Replies: r} }
	failed := func(text string) URLCheck {
		return URLCheck{URL: "http://d:2380", Err: errors.New(text)}
	}
	for name, tc := range map[string]struct {
		knock    URLCheck
		occupied bool
		noted    bool
	}{
		"refused":                          {failed("dial tcp d:2380: connect: connection refused"), false, false},
		"no route":                         {failed("dial tcp d:2380: connect: no route to host"), false, false},
		"no such host":                     {failed("dial tcp: lookup d: no such host"), false, true},
		"silent":                           {failed("context deadline exceeded"), false, false},
		"no HTTP":                          {failed("malformed HTTP response"), false, false},
		"not offered":                      {URLCheck{Err: cluster.ErrNotOffered}, false, true},
		"an unknown CA of theirs":          {failed("x509: certificate signed by unknown authority"), false, true},
		"another TLS version":              {failed("remote error: tls: protocol version not supported"), false, true},
		"a certificate is asked of us":     {failed("remote error: tls: certificate required"), true, false},
		"the same, said by TLS 1.2":        {failed("remote error: tls: handshake failure"), true, false},
		"ours is not taken":                {failed("remote error: tls: bad certificate"), true, false},
		"ours is of a CA unknown there":    {failed("remote error: tls: unknown certificate authority"), true, false},
		"no gateway":                       {replies(cluster.Reply{Status: 502}, cluster.Reply{Status: 502}), false, true},
		"no backend":                       {replies(cluster.Reply{Status: 503}), false, true},
		"a gateway's timeout":              {replies(cluster.Reply{Status: 504}), false, true},
		"no backend, and etcd's header":    {replies(cluster.Reply{Status: 503, Version: "3.6.16"}), true, false},
		"no backend, and a cluster":        {replies(cluster.Reply{Status: 502, ClusterID: "c1"}), true, false},
		"a backend for messages alone":     {replies(cluster.Reply{Status: 503}, cluster.Reply{Status: 403}), true, false},
		"continues":                        {replies(cluster.Reply{Status: 101}), true, false},
		"a page":                           {replies(cluster.Reply{Status: 200}), true, false},
		"a redirect":                       {replies(cluster.Reply{Status: 307}), true, false},
		"unauthorised":                     {replies(cluster.Reply{Status: 401}), true, false},
		"forbidden":                        {replies(cluster.Reply{Status: 403}), true, false},
		"not found":                        {replies(cluster.Reply{Status: 404}), true, false},
		"gone":                             {replies(cluster.Reply{Status: 410}), true, false},
		"an error":                         {replies(cluster.Reply{Status: 500}), true, false},
		"an etcd":                          {replies(cluster.Reply{Status: 412, Version: "3.6.16", ClusterID: "bad"}), true, false},
		"what calls itself etcd, in a way": {replies(cluster.Reply{Status: 200, Version: "banana"}), true, false},
	} {
		t.Run(name, func(t *testing.T) {
			err := Occupied(tc.knock)
			assert.Equal(t, tc.occupied, errors.Is(err, reason.ErrURLInUse), "%v", err)
			assert.Equal(t, tc.noted, urlWarning(tc.knock) != "", "what is refused is not said to be harmless")
		})
	}
}
