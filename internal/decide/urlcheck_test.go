package decide

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestPeerURLIsOccupiedIfHTTPServerRespondsExceptProxyWithoutBackend(t *testing.T) {
	replies := func(r ...cluster.Reply) URLCheck { return URLCheck{URL: "http://d:2380", Replies: r} }
	failed := func(text string) URLCheck {
		return URLCheck{URL: "http://d:2380", Err: errors.New(text)}
	}
	for name, tc := range map[string]struct {
		check    URLCheck
		occupied bool
		warns    bool
	}{
		"refused":                              {failed("dial tcp d:2380: connect: connection refused"), false, false},
		"no route":                             {failed("dial tcp d:2380: connect: no route to host"), false, false},
		"no such host":                         {failed("dial tcp: lookup d: no such host"), false, true},
		"timeout":                              {failed("context deadline exceeded"), false, false},
		"no HTTP":                              {failed("malformed HTTP response"), false, false},
		"check not supported":                  {URLCheck{Err: cluster.ErrNotOffered}, false, true},
		"server certificate of an unknown CA":  {failed("x509: certificate signed by unknown authority"), false, true},
		"another TLS version":                  {failed("remote error: tls: protocol version not supported"), false, true},
		"client certificate required":          {failed("remote error: tls: certificate required"), true, false},
		"client certificate required, TLS 1.2": {failed("remote error: tls: handshake failure"), true, false},
		"client certificate rejected":          {failed("remote error: tls: bad certificate"), true, false},
		"client certificate of an unknown CA":  {failed("remote error: tls: unknown certificate authority"), true, false},
		"502 from a proxy":                     {replies(cluster.Reply{Status: 502}, cluster.Reply{Status: 502}), false, true},
		"503 from a proxy":                     {replies(cluster.Reply{Status: 503}), false, true},
		"504 from a proxy":                     {replies(cluster.Reply{Status: 504}), false, true},
		"503 with an etcd version":             {replies(cluster.Reply{Status: 503, Version: "3.6.16"}), true, false},
		"502 with a cluster ID":                {replies(cluster.Reply{Status: 502, ClusterID: "c1"}), true, false},
		"503, then 403":                        {replies(cluster.Reply{Status: 503}, cluster.Reply{Status: 403}), true, false},
		"switching protocols":                  {replies(cluster.Reply{Status: 101}), true, false},
		"a web page":                           {replies(cluster.Reply{Status: 200}), true, false},
		"a redirect":                           {replies(cluster.Reply{Status: 307}), true, false},
		"unauthorised":                         {replies(cluster.Reply{Status: 401}), true, false},
		"forbidden":                            {replies(cluster.Reply{Status: 403}), true, false},
		"not found":                            {replies(cluster.Reply{Status: 404}), true, false},
		"gone":                                 {replies(cluster.Reply{Status: 410}), true, false},
		"internal server error":                {replies(cluster.Reply{Status: 500}), true, false},
		"etcd of another cluster":              {replies(cluster.Reply{Status: 412, Version: "3.6.16", ClusterID: "bad"}), true, false},
		"invalid etcd version header":          {replies(cluster.Reply{Status: 200, Version: "banana"}), true, false},
	} {
		t.Run(name, func(t *testing.T) {
			err := CheckURLFree(tc.check)
			assert.Equal(t, tc.occupied, errors.Is(err, reason.ErrURLInUse), "%v", err)
			assert.Equal(t, tc.warns, urlWarning(tc.check) != "", "whether the check warns")
		})
	}
}
