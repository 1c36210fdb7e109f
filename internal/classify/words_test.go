package classify

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestHostNameChangesNoClassification(t *testing.T) {
	for text, want := range map[string]Class{
		"http://HOST:2379: dial tcp 10.0.0.1:2379: connect: connection refused": Retry,
		"HOST:2379: dial tcp: lookup HOST: no such host":                        Retry,
		"https://HOST:2379: x509: certificate signed by unknown authority":      Fatal,
		"x509: certificate is valid for a, not HOST":                            Fatal,
		"remote error: tls: internal error; HOST:2379: i/o timeout":             Fatal,
		"HOST:2379: transport: authentication handshake failed: EOF":            Retry,
		"HOST:2379: transport: authentication handshake failed: unexpected EOF": Retry,
	} {
		findings := func(host string) []any {
			err := errors.New(strings.ReplaceAll(text, "HOST", host))
			return []any{Of(err), TLSRefused(err), ClientCertRejected(err), ConnectionClosed(err), NamesTLSError(err.Error())}
		}
		assert.Equal(t, want, findings("node")[0], text)
		for _, host := range []string{"lnx509", "x509", "etcd-tls", "tls", "GEOFS01", "EOF", "EOF-1", "certificate"} {
			assert.Equal(t, findings("node"), findings(host), "%s in %s", host, text)
		}
	}
}
