package manifest

import (
	"strings"

	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
)

// A field is a setting that has its own field in [Spec].
type field struct {
	name     string // the setting's canonical name
	path     string // the field's name in Spec
	identity bool   // the value differs from member to member
	at       func(*Spec) any
}

// get returns the field's value as text. It returns "" for false, etcd's default for each boolean field.
func (f field) get(s *Spec) string {
	switch p := f.at(s).(type) {
	case *[]string:
		return strings.Join(*p, ",")
	case *bool:
		if *p {
			return "true"
		}
	case *string:
		return *p
	}
	return ""
}

func (f field) set(s *Spec, value string) {
	switch p := f.at(s).(type) {
	case *[]string:
		*p = setting.SplitList(value)
	case *bool:
		*p = value == "true"
	case *string:
		*p = value
	}
}

// get returns a setting by its canonical name.
func (s *Spec) get(name string) string {
	if f := fieldOf(name); f != nil {
		return f.get(s)
	}
	return s.Settings[name]
}

func (s *Spec) set(name, value string) {
	if f := fieldOf(name); f != nil {
		f.set(s, value)
		return
	}
	if s.Settings == nil {
		s.Settings = map[string]string{}
	}
	s.Settings[name] = value
}

// setUnknown stores a setting that is missing from the settings table.
func (s *Spec) setUnknown(name, value string) {
	if s.Unknown == nil {
		s.Unknown = map[string]string{}
	}
	s.Unknown[name] = value
}

// fields is in the order in which validation errors are reported.
var fields = []field{
	{"name", "Name", true, func(s *Spec) any { return &s.Name }},
	{"data-dir", "DataDir", false, func(s *Spec) any { return &s.DataDir }},
	{"wal-dir", "WALDir", false, func(s *Spec) any { return &s.WALDir }},
	{"initial-advertise-peer-urls", "AdvertisePeerURLs", true, func(s *Spec) any { return &s.AdvertisePeerURLs }},
	{"listen-peer-urls", "ListenPeerURLs", true, func(s *Spec) any { return &s.ListenPeerURLs }},
	{"advertise-client-urls", "AdvertiseClientURLs", true, func(s *Spec) any { return &s.AdvertiseClientURLs }},
	{"listen-client-urls", "ListenClientURLs", true, func(s *Spec) any { return &s.ListenClientURLs }},
	{"listen-metrics-urls", "MetricsURLs", true, func(s *Spec) any { return &s.MetricsURLs }},
	{"initial-cluster", "InitialCluster", true, func(s *Spec) any { return &s.InitialCluster }},
	{"initial-cluster-state", "InitialClusterState", true, func(s *Spec) any { return &s.InitialClusterState }},
	{"cert-file", "ClientTLS.CertFile", false, func(s *Spec) any { return &s.ClientTLS.CertFile }},
	{"key-file", "ClientTLS.KeyFile", false, func(s *Spec) any { return &s.ClientTLS.KeyFile }},
	{"trusted-ca-file", "ClientTLS.TrustedCAFile", false, func(s *Spec) any { return &s.ClientTLS.TrustedCAFile }},
	{"client-cert-auth", "ClientTLS.ClientCertAuth", false, func(s *Spec) any { return &s.ClientTLS.ClientCertAuth }},
	{"client-cert-file", "ClientTLS.ClientCertFile", false, func(s *Spec) any { return &s.ClientTLS.ClientCertFile }},
	{"client-key-file", "ClientTLS.ClientKeyFile", false, func(s *Spec) any { return &s.ClientTLS.ClientKeyFile }},
	{"auto-tls", "ClientTLS.Auto", false, func(s *Spec) any { return &s.ClientTLS.Auto }},
	{"peer-cert-file", "PeerTLS.CertFile", false, func(s *Spec) any { return &s.PeerTLS.CertFile }},
	{"peer-key-file", "PeerTLS.KeyFile", false, func(s *Spec) any { return &s.PeerTLS.KeyFile }},
	{"peer-trusted-ca-file", "PeerTLS.TrustedCAFile", false, func(s *Spec) any { return &s.PeerTLS.TrustedCAFile }},
	{"peer-client-cert-auth", "PeerTLS.ClientCertAuth", false, func(s *Spec) any { return &s.PeerTLS.ClientCertAuth }},
	{"peer-client-cert-file", "PeerTLS.ClientCertFile", false, func(s *Spec) any { return &s.PeerTLS.ClientCertFile }},
	{"peer-client-key-file", "PeerTLS.ClientKeyFile", false, func(s *Spec) any { return &s.PeerTLS.ClientKeyFile }},
	{"peer-auto-tls", "PeerTLS.Auto", false, func(s *Spec) any { return &s.PeerTLS.Auto }},
}

// fieldOf returns the Spec field of a setting, or nil.
func fieldOf(name string) *field {
	for i := range fields {
		if fields[i].name == name {
			return &fields[i]
		}
	}
	return nil
}
