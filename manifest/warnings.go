package manifest

import (
	"maps"
	"slices"
)

// Warnings returns the settings that etcd accepts but warns about, in the order of the fields:
// TLS.Auto together with a CertFile, and deprecated settings. The Spec is still valid.
func (s Spec) Warnings() Faults {
	var warnings Faults
	r, _ := s.resolve()
	for _, t := range []struct {
		field string
		tls   TLS
	}{{"ClientTLS", r.ClientTLS}, {"PeerTLS", r.PeerTLS}} {
		if t.tls.Auto && t.tls.CertFile != "" {
			warnings.add(t.field+".Auto", "is ignored by etcd, because CertFile is set")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.values)) {
		if why := deprecatedIn(name, r.table); why != "" {
			warnings.add(fieldName(name), "is deprecated in etcd %s: %s", r.Version, why)
		}
	}
	return warnings
}
