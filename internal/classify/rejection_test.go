package classify

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func TestRejectionByClusterIgnoresSingleUnknownServer(t *testing.T) {
	var (
		refused   = errors.New("dial tcp: connection refused")
		untrusted = errors.New("x509: certificate signed by unknown authority")
		alert     = errors.New("remote error: tls: certificate required")
	)
	for name, tc := range map[string]struct {
		err     error
		rejects bool
	}{
		"all down":             {Each(refused, refused), false},
		"stale endpoint":       {Each(refused, untrusted), false},
		"unusable token":       {ErrTokenUnusable, false},
		"wrong CA file":        {Each(refused, untrusted, untrusted), true},
		"rejected certificate": {Each(refused, refused, alert), true},
		"missing user":         {Each(refused, rpctypes.ErrUserEmpty), true},
		"missing port":         {Each(refused, refused, errors.New("dial tcp: address a: missing port in address")), true},
		"missing scheme":       {ErrNeedsTLS, true},
	} {
		assert.Equal(t, tc.rejects, RejectionByCluster(tc.err) != nil, name)
	}
}

func TestDownExcludesErrorsThatRunningServerCanCause(t *testing.T) {
	for text, down := range map[string]bool{
		"dial tcp 192.0.2.1:2379: connect: connection refused":                                            true,
		"dial tcp 192.0.2.1:2379: connect: no route to host":                                              true,
		"dial tcp: lookup a: no such host":                                                                false,
		"error reading server preface: EOF":                                                               false,
		"dial tcp 192.0.2.9:3128: i/o timeout (gRPC uses the proxy of HTTPS_PROXY " + grpcUsesProxy + ")": false,
	} {
		assert.Equal(t, down, Down(errors.New(text)), text)
	}
}
