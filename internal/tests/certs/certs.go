// Package certs creates certificates for tests.
package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
)

// Pair holds a certificate and its key, both parsed and in PEM format.
type Pair struct {
	tls.Certificate
	CertPEM, KeyPEM []byte
}

// Issue creates a P-256 key and its certificate, which is self-signed if ca is the zero value.
func Issue(template *x509.Certificate, ca tls.Certificate) (Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, err
	}
	return IssueFor(key, template, ca)
}

// IssueFor is like [Issue] for an existing key.
func IssueFor(key crypto.Signer, template *x509.Certificate, ca tls.Certificate) (Pair, error) {
	if ca.Leaf == nil {
		ca = tls.Certificate{Leaf: template, PrivateKey: key}
	}
	certDER, certErr := x509.CreateCertificate(rand.Reader, template, ca.Leaf, key.Public(), ca.PrivateKey)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	leaf, parseErr := x509.ParseCertificate(certDER)
	return Pair{
		Certificate: tls.Certificate{Certificate: [][]byte{certDER}, PrivateKey: key, Leaf: leaf},
		CertPEM:     pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}),
		KeyPEM:      pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}),
	}, errors.Join(certErr, keyErr, parseErr)
}
