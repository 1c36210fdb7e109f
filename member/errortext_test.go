package member_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/member"
)

func TestJoinErrorTrimsOnlyTextsOfGoAndGRPC(t *testing.T) {
	const refused = ": connection refused"
	for _, tc := range []struct{ cause, want string }{
		{"voter 4 (new, http://d:2380)", "voter 4 (new, http://d:2380)"},
		{"transport: authentication handshake failed: tls: failed to verify certificate: x509: expired", "x509: expired"},
		{"https://a:1: read tcp 10.0.0.4:50000->10.0.0.1:1: read: connection reset by peer", "https://a:1: connection reset by peer"},
		{"http://a:1: dial tcp a:1: connect" + refused, "http://a:1" + refused},
		{"http://a:1: dial tcp 10.0.0.1:1: i/o timeout", "http://a:1: dial tcp 10.0.0.1:1: i/o timeout"},
		{"http://a:1" + refused + "; http://b:1" + refused + "; http://c:1" + refused, "http://a:1 and http://b:1 and http://c:1" + refused},
	} {
		err := &member.JoinError{Verb: member.VerbJoin, PeerURL: "http://d:2380", Name: "new", Err: errors.New(tc.cause), Hint: "retry"}
		assert.EqualError(t, err, "etcdjoin: join http://d:2380 (new): "+tc.want+". Cluster not changed. Next: retry")
	}
}
