package manifest

import (
	"cmp"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/version"
)

// etcdDefaults holds etcd's defaults for settings that some versions lack. Dropping a setting that is
// missing here counts as a loss for any value.
var etcdDefaults = map[string]string{
	"auth-token-ttl": "300", "backend-bbolt-freelist-type": "map", "bootstrap-defrag-threshold-megabytes": "0", "compact-hash-check-enabled": "false",
	"compact-hash-check-time": "1m", "compaction-sleep-interval": "10ms", "corrupt-check-time": "0s", "debug": "false",
	"distributed-tracing-sampling-rate": "0", "downgrade-check-time": "5s", "enable-distributed-tracing": "false",
	"enable-lease-checkpoint": "false", "enable-lease-checkpoint-persist": "false", "enable-log-rotation": "false", "enable-v2": "false",
	"fast-lease-keep-alive": "false", "log-format": "json", "max-concurrent-streams": "4294967295", "max-learners": "1",
	"memory-mlock": "false", "next-cluster-version-compatible": "false", "peer-skip-client-san-verification": "false", "priority-request": "false",
	"proxy": "off", "raft-read-timeout": "5s", "raft-write-timeout": "5s", "self-signed-cert-validity": "1", "set-member-local-addr": "false",
	"snapshot-catchup-entries": "5000", "socket-reuse-address": "false", "socket-reuse-port": "false", "stop-grpc-service-on-defrag": "false",
	"tls-min-version": "TLS1.2", "unsafe-no-fsync": "false", "warning-apply-duration": "100ms", "warning-unary-request-duration": "300ms",
	"watch-progress-notify-interval": "10m",
}

// enabledBy maps a setting to the settings that enable it. It has an effect only if one of them has
// a non-default value.
var enabledBy = map[string][]string{
	"compact-hash-check-time":           {"compact-hash-check-enabled"},
	"distributed-tracing-address":       {"enable-distributed-tracing"},
	"distributed-tracing-instance-id":   {"enable-distributed-tracing"},
	"distributed-tracing-sampling-rate": {"enable-distributed-tracing"},
	"distributed-tracing-service-name":  {"enable-distributed-tracing"},
	"enable-lease-checkpoint-persist":   {"enable-lease-checkpoint"},
	"log-rotation-config-json":          {"enable-log-rotation"},
	"proxy-dial-timeout":                {"proxy"},
	"proxy-failure-wait":                {"proxy"},
	"proxy-read-timeout":                {"proxy"},
	"proxy-refresh-interval":            {"proxy"},
	"proxy-write-timeout":               {"proxy"},
	"self-signed-cert-validity":         {"auto-tls", "peer-auto-tls"},
}

// isLost reports whether etcd behaves differently without f.
func (m *migrator) isLost(f fileSetting) bool {
	active := func(name string) bool {
		return m.before[name] != "" && m.before[name] != cmp.Or(etcdDefaults[name], "false")
	}
	switch name := f.canonical(); {
	case f.value == "" || strings.HasPrefix(name, "discovery"): // a joining member does not use discovery
		return false
	case name == "v2-deprecation":
		return f.value == "write-only-skip-check"
	case name == "txn-mode-write-with-shared-buffer" && !before35.Has(m.to): // 3.4 has no such buffer
		return f.normal() != "true"
	default:
		return f.normal() != etcdDefaults[name] && (enabledBy[name] == nil || slices.ContainsFunc(enabledBy[name], active))
	}
}

// deprecations lists the settings that the servers report as deprecated. The first match counts.
var deprecations = []struct {
	in         version.Range
	why, names string
}{
	{before35, "etcd 3.5 has no such setting", "debug log-package-levels"},
	{version.MustRange("3.5"), "etcd 3.6 has no such setting",
		"enable-v2 enable-v2v3 proxy proxy-dial-timeout proxy-failure-wait proxy-read-timeout proxy-refresh-interval proxy-write-timeout"},
	{version.MustRange("3.6"), "etcd 3.7 has no such setting", "discovery discovery-proxy"},
	{version.MustRange("3.6 to 3.7"), "etcd 3.8 will not have it", "max-snapshots"},
	{version.MustRange("3.6.13 to 3.6"), "only write-only-skip-check has an effect, which lets a server with v2 data start", "v2-deprecation"},
	{version.MustRange("3.6 to 3.7"), "its value is ignored, and etcd 3.8 will not have it", "v2-deprecation"},
}

// deprecatedIn explains why a setting is deprecated in v; "" if it is not.
func deprecatedIn(name string, v version.Version) string {
	for _, d := range deprecations {
		if d.in.Has(v) && slices.Contains(strings.Fields(d.names), name) {
			return d.why
		}
	}
	return ""
}
