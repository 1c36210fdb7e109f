package classify

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// All certificates have the name of their issuer, so only the signature shows which one is self-signed.
func TestExpiredCertificateIsReportedOnlyIfIssuedByCAAndPresentedAtAllURLs(t *testing.T) {
	public, own, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	_, ca, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	handshake := func(signer ed25519.PrivateKey, validFor time.Duration) error {
		template := &x509.Certificate{NotAfter: time.Now().Add(validFor)}
		raw, err := x509.CreateCertificate(rand.Reader, template, template, public, signer)
		require.NoError(t, err)
		cert, err := x509.ParseCertificate(raw)
		require.NoError(t, err)
		failed := &tls.CertificateVerificationError{UnverifiedCertificates: []*x509.Certificate{cert}, Err: x509.UnknownAuthorityError{}}
		return fmt.Errorf("https://a:2380: %w", failed)
	}
	expired, valid := handshake(ca, -time.Hour), handshake(ca, time.Hour)
	for name, tc := range map[string]struct {
		err  error
		want bool
	}{
		"expired":                 {expired, true},
		"expired at both URLs":    {Each(expired, expired), true},
		"expired at one URL":      {Each(expired, valid), false},
		"valid":                   {valid, false},
		"self-signed":             {handshake(own, -time.Hour), false},
		"this host's certificate": {errors.New("remote error: tls: expired certificate"), false},
		"no error":                {nil, false},
	} {
		assert.Equal(t, tc.want, ExpiredCertificate(tc.err) != nil, name)
	}
}
