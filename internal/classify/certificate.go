package classify

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"time"
)

// ExpiredCertificate returns the server's certificate if it has failed an HTTP request and has expired;
// otherwise nil. This also works without the certificate's CA. If the request went to several URLs, all of
// them must have presented an expired certificate.
//
// It ignores a self-signed certificate, because members with --peer-auto-tls do not verify each other.
func ExpiredCertificate(err error) *x509.Certificate {
	if several, ok := errors.AsType[each](err); ok && slices.ContainsFunc(several, func(e error) bool { return ExpiredCertificate(e) == nil }) {
		return nil
	}
	failed, ok := errors.AsType[*tls.CertificateVerificationError](err)
	if !ok || len(failed.UnverifiedCertificates) == 0 {
		return nil
	}
	if cert := failed.UnverifiedCertificates[0]; time.Now().After(cert.NotAfter) && !selfSigned(cert) {
		return cert
	}
	return nil
}

func selfSigned(cert *x509.Certificate) bool {
	return bytes.Equal(cert.RawIssuer, cert.RawSubject) &&
		cert.CheckSignature(cert.SignatureAlgorithm, cert.RawTBSCertificate, cert.Signature) == nil
}
