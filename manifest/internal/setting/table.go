// Package setting lists etcd's settings with their names in each release, and validates their values.
package setting

import (
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/version"
)

// Kind is how a setting's value is written.
type Kind int

const (
	Text     Kind = iota
	Number        // an unsigned integer
	Number32      // an unsigned 32-bit integer
	Signed        // a signed integer
	Boolean       // true or false
	Duration      // "5s"; integer nanoseconds in the config file
	URLs          // comma-separated URLs; one string in the config file
	Origins       // comma-separated URLs, or "*"
	Commas        // comma-separated words; one string in the config file
	List          // comma-separated words; a YAML list in the config file
)

func (k Kind) IsNumber() bool { return k == Number || k == Number32 || k == Signed }

// A Spelling is one name under which etcd accepts a setting. A renamed setting has several, newest
// first.
type Spelling struct {
	Name  string // canonical: the newest flag's name without "experimental-"
	Flag  string // without dashes; for a gate "feature-gates"
	Gate  string // the feature gate; "" for an ordinary flag
	Kind  Kind
	In    version.Range // the etcd versions that accept it; all others refuse to start
	Key   string        // the config file key, "a.b" for b in block a; "" if none
	KeyIn version.Range // the etcd versions that support the key
}

func row(name string, k Kind, in string) Spelling {
	r := version.MustRange(in)
	return Spelling{Name: name, Flag: name, Kind: k, In: r, Key: name, KeyIn: r}
}

// formerFlag returns the row for a former flag of a setting.
func formerFlag(name, flag string, k Kind, in string) Spelling {
	s := row(name, k, in)
	s.Flag, s.Key = flag, flag
	return s
}

// gate returns the row for a setting that is a feature gate.
func gate(name, gate, in string) Spelling {
	s := row(name, Boolean, in)
	s.Flag, s.Key, s.Gate = FeatureGates, FeatureGates, gate
	return s
}

// at sets the config file key.
func (s Spelling) at(key string) Spelling {
	s.Key = key
	return s
}

// since restricts the versions that support the config file key.
func (s Spelling) since(in string) Spelling {
	s.KeyIn = version.MustRange(in)
	return s
}

// noKey marks a setting that the config file does not support.
func (s Spelling) noKey() Spelling {
	s.Key, s.KeyIn = "", version.Range{}
	return s
}

const (
	FeatureGates = "feature-gates"
	ClientTLS    = "client-transport-security"
	PeerTLS      = "peer-transport-security"

	ever = "3.4+"        // in every version known here
	v36  = "3.6.0-rc.3+" // when most names lost their "experimental-"
	exp  = "3.4 to 3.6"  // 3.7 refuses every experimental flag

	nameLists = "3.5.15+" // 3.5.14 has the keys for allowed names too, but refuses a list
)

// Table lists all flags of etcd 3.4 to 3.8.0-alpha.0. It is based on the flags and config keys in
// etcd's sources (etcdmain/config.go, embed/config.go, features) at 3.4.13, 3.5.0, .8, .10, .11,
// .13 to .16, .21, .35, 3.6.0, .16, 3.7.3 and 3.8.0-alpha.0, and on the change log for later 3.4
// releases. A test compares it with the lists in manifest/testdata/servers.
var Table = []Spelling{
	row("advertise-client-urls", URLs, ever),
	row("auth-token", Text, ever),
	row("auth-token-ttl", Number, "3.4.10+"), // CHANGELOG-3.4, #11980
	row("auto-compaction-mode", Text, ever),
	row("auto-compaction-retention", Text, ever),
	row("auto-tls", Boolean, ever).at(ClientTLS + ".auto-tls"),
	row("backend-batch-interval", Duration, ever),
	row("backend-batch-limit", Signed, ever),
	row("backend-bbolt-freelist-type", Text, "3.5+"),
	formerFlag("backend-bbolt-freelist-type", "experimental-backend-bbolt-freelist-type", Text, "3.4"),
	row("bcrypt-cost", Number, ever),
	row("bootstrap-defrag-threshold-megabytes", Number, v36),
	formerFlag("bootstrap-defrag-threshold-megabytes", "experimental-bootstrap-defrag-threshold-megabytes", Number, "3.5 to 3.6"),
	row("cert-file", Text, ever).at(ClientTLS + ".cert-file"),
	row("cipher-suites", List, ever),
	row("client-cert-allowed-hostname", List, ever).at(ClientTLS + ".allowed-hostname").since(nameLists),
	row("client-cert-auth", Boolean, ever).at(ClientTLS + ".client-cert-auth"),
	row("client-cert-file", Text, "3.5+").at(ClientTLS + ".client-cert-file"), // #12705
	row("client-crl-file", Text, ever).noKey(),
	row("client-key-file", Text, "3.5+").at(ClientTLS + ".client-key-file"),
	gate("compact-hash-check-enabled", "CompactHashCheck", v36),
	formerFlag("compact-hash-check-enabled", "experimental-compact-hash-check-enabled", Boolean, "3.5.5+, 3.6"),
	row("compact-hash-check-time", Duration, v36),
	formerFlag("compact-hash-check-time", "experimental-compact-hash-check-time", Duration, "3.5.5+, 3.6"),
	row("compaction-batch-limit", Signed, v36),
	formerFlag("compaction-batch-limit", "experimental-compaction-batch-limit", Signed, exp),
	row("compaction-sleep-interval", Duration, v36),
	formerFlag("compaction-sleep-interval", "experimental-compaction-sleep-interval", Duration, "3.5.16+, 3.6"),
	row("corrupt-check-time", Duration, v36),
	formerFlag("corrupt-check-time", "experimental-corrupt-check-time", Duration, exp),
	row("cors", Origins, ever),
	row("data-dir", Text, ever),
	row("debug", Boolean, "3.4"),
	row("discovery", Text, exp),
	row("discovery-cacert", Text, v36).at("discovery-config.client.secure.cacert"),
	row("discovery-cert", Text, v36).at("discovery-config.client.secure.cert"),
	row("discovery-dial-timeout", Duration, v36).at("discovery-config.client.dial-timeout"),
	row("discovery-endpoints", List, v36).at("discovery-config.client.endpoints"),
	row("discovery-fallback", Text, ever).since("3.4 to 3.5"),
	row("discovery-insecure-skip-tls-verify", Boolean, v36).at("discovery-config.client.secure.insecure-skip-tls-verify"),
	row("discovery-insecure-transport", Boolean, v36).at("discovery-config.client.secure.insecure-transport"),
	row("discovery-keepalive-time", Duration, v36).at("discovery-config.client.keepalive-time"),
	row("discovery-keepalive-timeout", Duration, v36).at("discovery-config.client.keepalive-timeout"),
	row("discovery-key", Text, v36).at("discovery-config.client.secure.key"),
	row("discovery-password", Text, v36).at("discovery-config.client.auth.password"),
	row("discovery-proxy", Text, exp),
	row("discovery-request-timeout", Duration, v36).at("discovery-config.client.request-timeout"),
	row("discovery-srv", Text, ever),
	row("discovery-srv-name", Text, ever),
	row("discovery-token", Text, v36).at("discovery-config.token"),
	row("discovery-user", Text, v36).at("discovery-config.client.auth.username"),
	row("distributed-tracing-address", Text, v36),
	formerFlag("distributed-tracing-address", "experimental-distributed-tracing-address", Text, "3.5 to 3.6"),
	row("distributed-tracing-instance-id", Text, v36),
	formerFlag("distributed-tracing-instance-id", "experimental-distributed-tracing-instance-id", Text, "3.5 to 3.6"),
	row("distributed-tracing-sampling-rate", Signed, v36),
	formerFlag("distributed-tracing-sampling-rate", "experimental-distributed-tracing-sampling-rate", Signed, "3.5.11+, 3.6"), // #16951
	row("distributed-tracing-service-name", Text, v36),
	formerFlag("distributed-tracing-service-name", "experimental-distributed-tracing-service-name", Text, "3.5 to 3.6"),
	row("downgrade-check-time", Duration, v36),
	formerFlag("downgrade-check-time", "experimental-downgrade-check-time", Duration, "3.5 to 3.6"),
	row("election-timeout", Number, ever),
	row("enable-distributed-tracing", Boolean, v36),
	formerFlag("enable-distributed-tracing", "experimental-enable-distributed-tracing", Boolean, "3.5 to 3.6"),
	row("enable-grpc-gateway", Boolean, ever),
	gate("enable-lease-checkpoint", "LeaseCheckpoint", v36),
	formerFlag("enable-lease-checkpoint", "experimental-enable-lease-checkpoint", Boolean, exp),
	gate("enable-lease-checkpoint-persist", "LeaseCheckpointPersist", v36),
	formerFlag("enable-lease-checkpoint-persist", "experimental-enable-lease-checkpoint-persist", Boolean, "3.4.20+, 3.5.2+, 3.6"), // #14253, #13508
	row("enable-log-rotation", Boolean, "3.5+"),
	row("enable-pprof", Boolean, ever),
	row("enable-v2", Boolean, "3.4 to 3.5"),
	formerFlag("enable-v2v3", "experimental-enable-v2v3", Text, "3.4 to 3.5"),
	gate("fast-lease-keep-alive", "FastLeaseKeepAlive", "3.7+"),
	row("force-new-cluster", Boolean, ever),
	row("grpc-keepalive-interval", Duration, ever),
	row("grpc-keepalive-min-time", Duration, ever),
	row("grpc-keepalive-timeout", Duration, ever),
	row("heartbeat-interval", Number, ever),
	row("host-whitelist", Commas, ever),
	row("initial-advertise-peer-urls", URLs, ever),
	row("initial-cluster", Text, ever),
	row("initial-cluster-state", Text, ever),
	row("initial-cluster-token", Text, ever),
	gate("initial-corrupt-check", "InitialCorruptCheck", v36),
	formerFlag("initial-corrupt-check", "experimental-initial-corrupt-check", Boolean, exp),
	row("initial-election-tick-advance", Boolean, ever),
	row("key-file", Text, ever).at(ClientTLS + ".key-file"),
	row("listen-client-http-urls", URLs, "3.4.25+, 3.5.8+, 3.6+"), // #15589
	row("listen-client-urls", URLs, ever),
	row("listen-metrics-urls", URLs, ever),
	row("listen-peer-urls", URLs, ever),
	row("log-format", Text, v36),
	row("log-level", Text, ever),
	row("log-outputs", List, ever),
	formerFlag("log-outputs", "log-output", List, "3.4"),
	row("log-package-levels", Text, "3.4"),
	row("log-rotation-config-json", Text, "3.5+"),
	row("logger", Text, ever),
	row("max-concurrent-streams", Number32, "3.4.20+, 3.5.5+, 3.6+"), // #14251, #14219
	row("max-learners", Signed, v36),
	row("max-request-bytes", Number, ever),
	row("max-snapshots", Number, ever),
	row("max-txn-ops", Number, ever),
	row("max-wals", Number, ever),
	row("memory-mlock", Boolean, v36),
	formerFlag("memory-mlock", "experimental-memory-mlock", Boolean, "3.5 to 3.6"),
	row("metrics", Text, ever),
	row("name", Text, ever),
	row("next-cluster-version-compatible", Boolean, "3.4.31 to 3.4"),
	row("peer-auto-tls", Boolean, ever).at(PeerTLS + ".auto-tls"),
	row("peer-cert-allowed-cn", List, ever).at(PeerTLS + ".allowed-cn").since(nameLists),
	row("peer-cert-allowed-hostname", List, ever).at(PeerTLS + ".allowed-hostname").since(nameLists),
	row("peer-cert-file", Text, ever).at(PeerTLS + ".cert-file"),
	row("peer-client-cert-auth", Boolean, ever).at(PeerTLS + ".client-cert-auth"),
	row("peer-client-cert-file", Text, "3.5+").at(PeerTLS + ".client-cert-file"),
	row("peer-client-key-file", Text, "3.5+").at(PeerTLS + ".client-key-file"),
	row("peer-crl-file", Text, ever).noKey(),
	row("peer-key-file", Text, ever).at(PeerTLS + ".key-file"),
	row("peer-skip-client-san-verification", Boolean, v36).at(PeerTLS + ".skip-client-san-verification"),
	formerFlag("peer-skip-client-san-verification", "experimental-peer-skip-client-san-verification", Boolean, exp).since("3.6"),
	row("peer-trusted-ca-file", Text, ever).at(PeerTLS + ".trusted-ca-file"),
	row("pre-vote", Boolean, ever),
	gate("priority-request", "PriorityRequest", "3.7+"),
	row("proxy", Text, "3.4 to 3.5"),
	row("proxy-dial-timeout", Number, "3.4 to 3.5"),
	row("proxy-failure-wait", Number, "3.4 to 3.5"),
	row("proxy-read-timeout", Number, "3.4 to 3.5"),
	row("proxy-refresh-interval", Number, "3.4 to 3.5"),
	row("proxy-write-timeout", Number, "3.4 to 3.5"),
	row("quota-backend-bytes", Signed, ever),
	row("raft-read-timeout", Duration, "3.5+").noKey(),
	row("raft-write-timeout", Duration, "3.5+").noKey(),
	row("self-signed-cert-validity", Number, "3.5+").since("3.5.1+"), // #13237
	gate("set-member-local-addr", "SetMemberLocalAddr", v36),
	row("snapshot-catchup-entries", Number, v36),
	formerFlag("snapshot-catchup-entries", "experimental-snapshot-catchup-entries", Number, "3.5.14+, 3.6").
		at("experimental-snapshot-catch-up-entries"), // the file's key was hyphenated by mistake, #15033
	row("snapshot-count", Number, ever),
	row("socket-reuse-address", Boolean, "3.5+").at("socket-options.reuse-address").since("3.5.10+"), // #16435
	row("socket-reuse-port", Boolean, "3.5+").at("socket-options.reuse-port").since("3.5.10+"),
	gate("stop-grpc-service-on-defrag", "StopGRPCServiceOnDefrag", v36),
	formerFlag("stop-grpc-service-on-defrag", "experimental-stop-grpc-service-on-defrag", Boolean, "3.5.14+, 3.6"),
	row("strict-reconfig-check", Boolean, ever),
	row("tls-max-version", Text, "3.4.25+, 3.5.8+, 3.6+"), // #15483
	row("tls-min-version", Text, "3.4.25+, 3.5.8+, 3.6+"),
	row("trusted-ca-file", Text, ever).at(ClientTLS + ".trusted-ca-file"),
	gate("txn-mode-write-with-shared-buffer", "TxnModeWriteWithSharedBuffer", v36),
	formerFlag("txn-mode-write-with-shared-buffer", "experimental-txn-mode-write-with-shared-buffer", Boolean, "3.5 to 3.6"),
	row("unsafe-no-fsync", Boolean, "3.4.10+"), // #11946
	row("v2-deprecation", Text, "3.5+"),
	row("wal-dir", Text, ever),
	row("warning-apply-duration", Duration, v36),
	formerFlag("warning-apply-duration", "experimental-warning-apply-duration", Duration, "3.4.16+, 3.5+, 3.6"), // #12448
	row("warning-unary-request-duration", Duration, v36),
	formerFlag("warning-unary-request-duration", "experimental-warning-unary-request-duration", Duration, "3.6"),
	row("watch-progress-notify-interval", Duration, v36),
	formerFlag("watch-progress-notify-interval", "experimental-watch-progress-notify-interval", Duration, "3.4.11+, 3.5+, 3.6"), // #12216
}

// A choice is an allowed value of a setting, with the versions that accept it.
type choice struct {
	Value string
	In    version.Range
}

func oneOf(values ...string) []choice {
	all := make([]choice, len(values))
	for i, v := range values {
		all[i] = is(v, ever)
	}
	return all
}

func is(value, in string) choice { return choice{value, version.MustRange(in)} }

// Choices lists the settings with a fixed set of values. etcd exits on any other value.
var Choices = map[string][]choice{
	"auto-compaction-mode":  oneOf("periodic", "revision"),
	"proxy":                 oneOf("off", "readonly", "on"),
	"discovery-fallback":    {is("exit", ever), is("proxy", "3.4 to 3.5")},
	"initial-cluster-state": oneOf("new", "existing"),
	"log-format":            oneOf("json", "console"),
	"log-level":             oneOf("debug", "info", "warn", "error", "dpanic", "panic", "fatal"),
	"logger":                {is("zap", ever), is("capnslog", "3.4")},
	"tls-max-version":       oneOf("TLS1.2", "TLS1.3"),
	"tls-min-version":       oneOf("TLS1.2", "TLS1.3"),
	"v2-deprecation": append(oneOf("write-only", "write-only-drop-data", "gone"),
		is("not-yet", "3.5"),
		is("write-only-skip-check", "3.5.32+, 3.6.13+, 3.7+")),
}

var always = version.MustRange(ever)

// FindChoice looks up value among the choices of a setting. ok is true if it is listed or the setting
// accepts any value.
func FindChoice(name, value string) (c choice, ok bool) {
	if Choices[name] == nil {
		return choice{value, always}, true
	}
	for _, c := range Choices[name] {
		if c.Value == value {
			return c, true
		}
	}
	return choice{}, false
}

// NotSettings lists flags that are not settings. With --config-file, etcd ignores all other flags;
// with the others, it prints a text and exits.
var NotSettings = []string{"config-file", "help", "version"}

var (
	ByName = index(func(s Spelling) string { return s.Name })
	ByFlag = index(func(s Spelling) string { return s.unlessGate(s.Flag) })
	ByGate = index(func(s Spelling) string { return s.Gate })
	ByKey  = index(func(s Spelling) string { return s.unlessGate(s.Key) })
)

// index groups the table rows by the result of key. It skips rows for which key returns "".
func index(key func(Spelling) string) map[string][]Spelling {
	m := make(map[string][]Spelling)
	for _, s := range Table {
		if k := key(s); k != "" {
			m[k] = append(m[k], s)
		}
	}
	return m
}

// unlessGate returns name, or "" for a feature gate, because all gates share their flag and key.
func (s Spelling) unlessGate(name string) string {
	if s.Gate != "" {
		return ""
	}
	return name
}

// Spell returns the newest spelling of a setting that v accepts.
func Spell(name string, v version.Version) (Spelling, bool) {
	for _, s := range ByName[name] {
		if s.In.Has(v) {
			return s, true
		}
	}
	return Spelling{}, false
}

// SpellInFile is like Spell for the config file, which may support only an older name.
func SpellInFile(name string, v version.Version) (Spelling, bool) {
	for _, s := range ByName[name] {
		if s.Key != "" && s.In.Has(v) && s.KeyIn.Has(v) {
			return s, true
		}
	}
	return Spelling{}, false
}

// History lists the names of a setting and their versions, for error texts.
func History(name string) string {
	rows := slices.Clone(ByName[name])
	slices.Reverse(rows)
	texts := make([]string, len(rows))
	for i, s := range rows {
		texts[i] = "in " + s.In.String() + " as " + s.String()
	}
	return strings.Join(texts, ", ")
}

// String formats the spelling as a command-line flag.
func (s Spelling) String() string {
	if s.Gate != "" {
		return "--feature-gates=" + s.Gate
	}
	return "--" + s.Flag
}

// Variable returns the environment variable for a flag, like SetFlagsFromEnv in etcd's pkg/flags.
func Variable(flag string) string {
	return "ETCD_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// GatesFlag is the flag that holds all feature gates. The table has a row for each gate instead.
var GatesFlag = row(FeatureGates, Text, v36)
