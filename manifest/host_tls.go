package manifest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
)

// warnOfTLSFiles warns of TLS files with which etcd would exit or be rejected. It never refuses,
// because a wrapped Start hook or an init container may still write them.
func (h hostSettings) warnOfTLSFiles(ctx context.Context) {
	for _, port := range []struct {
		prefix string
		TLS
		urls []string
	}{{"", h.spec.ClientTLS, h.spec.AdvertiseClientURLs}, {"peer-", h.spec.PeerTLS, h.spec.AdvertisePeerURLs}} {
		report := func(setting, file string, err error) {
			if file != "" && err != nil {
				warnf(ctx, "etcd's %s%s %s: %v", port.prefix, setting, file, err)
			}
		}
		report("cert-file", port.CertFile, h.checkKeyPair(port.CertFile, port.KeyFile, port.urls))
		report("client-cert-file", port.ClientCertFile, h.checkKeyPair(port.ClientCertFile, port.ClientKeyFile, nil))
		report("trusted-ca-file", port.TrustedCAFile, h.checkCAFile(port.TrustedCAFile))
	}
}

func (h hostSettings) readTLSFile(name string) ([]byte, error) {
	path, found := h.onHost(name)
	if !found || !filepath.IsAbs(path) {
		return nil, fmt.Errorf("cannot be checked, because the host's path for %q is unknown", name)
	}
	return atomicfile.Read(path, maxFileSize)
}

func (h hostSettings) checkCAFile(name string) error {
	data, err := h.readTLSFile(name)
	if err == nil && !x509.NewCertPool().AppendCertsFromPEM(data) {
		return fmt.Errorf("has no PEM certificate in its %d bytes", len(data))
	}
	return err
}

func (h hostSettings) checkKeyPair(certFile, keyFile string, urls []string) error {
	cert, err := h.readTLSFile(certFile)
	if err != nil {
		return err
	}
	key, err := h.readTLSFile(keyFile)
	if err != nil {
		return fmt.Errorf("its key: %w", err)
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return fmt.Errorf("cannot be used with the key %s: %w", keyFile, err)
	}
	leaf, err := x509.ParseCertificate(pair.Certificate[0])
	if err != nil {
		return err
	}
	return checkCertificate(leaf, urls)
}

func checkCertificate(cert *x509.Certificate, urls []string) error {
	switch now := time.Now(); {
	case now.After(cert.NotAfter):
		return fmt.Errorf("expired at %s", cert.NotAfter.Format(time.RFC3339))
	case now.Before(cert.NotBefore):
		return fmt.Errorf("is not valid before %s; check this host's clock", cert.NotBefore.Format(time.RFC3339))
	}
	for _, u := range mapped(urls, tcpURL) {
		if err := cert.VerifyHostname(u.Hostname()); u.Scheme == "https" && err != nil {
			return fmt.Errorf("lacks the address of %s: %w", u.Redacted(), err)
		}
	}
	return nil
}
