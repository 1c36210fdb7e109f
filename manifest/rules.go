package manifest

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/version"
)

// This file has the rules that involve several settings or a release. Validate,
// Render, Edit and Migrate share them. Settings are passed by canonical name, with normalised values
// (see normalValue). A zero version means that the release is unknown.

const (
	compactionMode      = "auto-compaction-mode"
	compactionRetention = "auto-compaction-retention"
	certValidity        = "self-signed-cert-validity"
)

var (
	before35     = version.MustRange("3.4")
	since36      = version.MustRange("3.6+")
	oneNameOnly  = version.MustRange("3.4, 3.5.0 to 3.5.14")
	noValidityIn = version.MustRange("3.5.0")
)

// needsCompactionMode reports whether auto-compaction-mode must be set to periodic.
// Before 3.6, the config file has no default for the mode. Later releases refuse an empty mode.
func needsCompactionMode(values map[string]string, form Form, v version.Version) bool {
	mode, present := values[compactionMode]
	if since36.Has(v) {
		return present && mode == ""
	}
	return mode == "" && values[compactionRetention] != "" && (present || form == ConfigFile)
}

// releaseFaults reports values that release v refuses in this type of file, although other releases
// accept them.
func releaseFaults(values map[string]string, form Form, v version.Version) (faults Faults) {
	refuse := func(broken bool, name, rule string) {
		if broken {
			faults.addErr(ErrUnsupported, fieldName(name), rule, v)
		}
	}
	for _, name := range []string{"client-cert-allowed-hostname", "peer-cert-allowed-cn", "peer-cert-allowed-hostname"} {
		refuse(oneNameOnly.Has(v) && strings.Contains(values[name], ","), name, "must be one name for etcd %s: lists need 3.5.15 or later")
	}
	refuse(before35.Has(v) && values["logger"] != "zap" && strings.Contains(values["log-outputs"], ","),
		"log-outputs", "must be a single output for the default logger of etcd %s: set logger to zap")
	refuse(form == ConfigFile && noValidityIn.Has(v) && (values["auto-tls"] == "true" || values["peer-auto-tls"] == "true"),
		"auto-tls", "the config file of etcd %s has no "+certValidity+", and without it etcd exits: use flags or variables")
	for _, name := range slices.Sorted(maps.Keys(choices)) {
		c, ok := findChoice(name, values[name])
		refuse(ok && !v.IsZero() && !c.in.Has(v), name, "must not be "+c.value+" for etcd %s: this value needs etcd "+c.in.String())
	}
	return faults
}

// settingFaults reports the combinations of values that make etcd exit.
func settingFaults(values map[string]string, form Form, v version.Version) Faults {
	faults := releaseFaults(values, form, v)
	refuse := func(broken bool, name, rule string, args ...any) {
		faults.addIf(broken, fieldName(name), rule, args...)
	}
	has := func(name string) bool { return values[name] != "" }
	on := func(name string) bool { return values[name] == "true" }
	number := func(name, usual string) float64 { // an unexpanded variable gives NaN, which passes all rules
		if n, err := strconv.ParseFloat(cmp.Or(values[name], usual), 64); err == nil {
			return n
		}
		return math.NaN()
	}

	heartbeat, election := number("heartbeat-interval", "100"), number("election-timeout", "1000")
	refuse(heartbeat*election == 0, "heartbeat-interval", "and election-timeout must be greater than 0")
	refuse(election > 0 && 5*heartbeat > election, "election-timeout", "must be at least 5 heartbeat-intervals: %.0f ms is less than 5 times %.0f ms", election, heartbeat)
	refuse(election > 50000, "election-timeout", "must be at most 50000 ms, not %.0f", election)
	interval, err := time.ParseDuration(values["compact-hash-check-time"])
	refuse(err == nil && interval <= 0, "compact-hash-check-time", "must be greater than 0")
	refuse(on("enable-lease-checkpoint-persist") && !on("enable-lease-checkpoint"), "enable-lease-checkpoint-persist", "needs enable-lease-checkpoint=true")
	rate := number("distributed-tracing-sampling-rate", "0")
	refuse(on("enable-distributed-tracing") && (rate < 0 || rate > 1e6), "distributed-tracing-sampling-rate", "must be from 0 to 1000000")
	refuse(has("discovery-token") != has("discovery-endpoints"), "discovery-token", "and discovery-endpoints must be set together")
	refuse(has("discovery-proxy") && slices.ContainsFunc([]string{"discovery-cert", "discovery-key", "discovery-cacert", "discovery-user", "discovery-password"}, has),
		"discovery-proxy", "must not be combined with the settings of v3 discovery")
	refuse(on("enable-v2") && cmp.Or(values["v2-deprecation"], "not-yet") != "not-yet", "enable-v2", "needs v2-deprecation=not-yet")

	only13 := values["tls-min-version"] == "TLS1.3"
	refuse(only13 && values["tls-max-version"] == "TLS1.2", "tls-max-version", "must not be below tls-min-version")
	refuse(only13 && has("cipher-suites"), "cipher-suites", "must not be set if only TLS 1.3 is enabled")
	refuse(has("peer-cert-allowed-cn") && has("peer-cert-allowed-hostname"), "peer-cert-allowed-cn", "must not be combined with peer-cert-allowed-hostname")
	refuse(values[certValidity] == "0" && (on("auto-tls") || on("peer-auto-tls")), certValidity, "must be greater than 0")
	for _, u := range splitList(values["listen-client-http-urls"]) {
		refuse(slices.Contains(splitList(values[listenClient]), u), "listen-client-http-urls", "must not share %s with listen-client-urls", u)
	}
	return append(faults, logFaults(values)...)
}

func logFaults(values map[string]string) (faults Faults) {
	outputs, field := splitList(values["log-outputs"]), settingField("log-outputs")
	for _, output := range outputs {
		scheme, _, isURL := strings.Cut(output, "://")
		faults.addIf(isURL && scheme != "file", field, "must have files, stdout, stderr or systemd/journal, not %s", output)
		faults.addIf(len(outputs) > 1 && (output == "default" || output == "systemd/journal"), field, "must not combine %s with other outputs", output)
	}
	if values["enable-log-rotation"] == "true" {
		files := len(filter(outputs, func(o string) bool { return o != "default" && o != "stderr" && o != "stdout" }))
		faults.addIf(files > 1 || files == 0 && len(outputs) < 2, field, "must have exactly one file for enable-log-rotation")
		var rotation struct {
			MaxSize, MaxAge, MaxBackups int
			LocalTime, Compress         bool
		}
		err := json.Unmarshal([]byte(cmp.Or(values["log-rotation-config-json"], "{}")), &rotation)
		faults.addIf(err != nil, settingField("log-rotation-config-json"), `must be JSON such as {"maxsize": 100}: %v`, err)
	}
	return faults
}
