package cluster_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestExitErrorTooEarlyIsTrueOnlyForTemporaryStartFailures(t *testing.T) {
	const (
		incompatible = `{"level":"fatal","msg":"discovery failed","error":"incompatible with current running cluster"}`
		undecided    = `{"level":"warn","msg":"failed to parse cluster version of remote member","remote-member-cluster-version":"not_decided"}`
		noVersion    = `{"level":"warn","msg":"failed to get version","error":"unexpected status 503"}`
		tooHigh      = `{"level":"warn","msg":"cluster version of remote member is not compatible; too high"}`
		running      = `{"level":"info","msg":"Running: "}`
	)
	for name, tc := range map[string]struct {
		output string
		early  bool
		advice string
	}{
		"cluster version is undecided":        {undecided + "\n" + incompatible, true, "when the new cluster has set its version"},
		"version request fails":               {noVersion + "\n" + incompatible, true, "reach /version"},
		"one peer undecided, another too new": {undecided + "\n" + tooHigh + "\n" + incompatible, false, "match the cluster's version"},
		"one peer down, another too new":      {noVersion + "\n" + tooHigh + "\n" + incompatible, false, "match the cluster's version"},
		"cluster too new, 3.4 log format":     {"the running cluster version(3.7.0) is higher than the maximum cluster version(3.4.0) supported\ncannot understand the cluster version of member 1 (not_decided)\nincompatible with current running cluster", false, "match the cluster's version"},
		"incompatible without logged cause":   {incompatible, false, "match the cluster's version"},
		"peer has an outdated member list":    {`{"msg":"discovery failed","error":"error validating peerURLs: member count is unequal"}`, true, "outdated member list"},
		"log of the previous run is ignored":  {running + "\n" + undecided + "\n" + incompatible + "\n" + running + "\naddress already in use", false, "choose a free port in listen-"},
		"port in use after a version warning": {noVersion + "\naddress already in use", false, "choose a free port in listen-"},
	} {
		t.Run(name, func(t *testing.T) {
			exit := &cluster.ExitError{Code: 1, Output: tc.output}
			assert.Equal(t, tc.early, exit.TooEarly())
			assert.Contains(t, exit.Advice(), tc.advice)
		})
	}
}

func TestExitErrorKeepsErrorThatRuntimePanicOmits(t *testing.T) {
	exit := &cluster.ExitError{Code: 2, Output: `{"level":"panic","msg":"failed to open database","error":"cannot allocate memory"}` + "\npanic: failed to open database\n"}
	assert.ErrorContains(t, exit, "panic: failed to open database: cannot allocate memory")
	assert.NotErrorIs(t, exit, member.ErrDataDamaged)
}

func TestExitOnMissingFileAdvisesCorrectingItsPath(t *testing.T) {
	exit := &cluster.ExitError{Code: 1, Output: `{"level":"fatal","msg":"discovery failed","error":"open /pki/servr.crt: no such file or directory"}`}
	assert.Contains(t, exit.Advice(), "correct the path")
}

func TestExitErrorAdviceNamesFaultyDiskOrTLSSetting(t *testing.T) {
	fatal := func(cause string) string { return `{"level":"fatal","msg":"failed","error":"` + cause + `"}` }
	const loggedDiskError = `{"level":"warn","msg":"failed to purge","error":"input/output error"}` + "\n"
	for output, want := range map[string]string{
		fatal("input/output error"):                                                                    "disk and kernel log",
		fatal("mkdir /data: read-only file system"):                                                    "mounted for writing",
		fatal("disk quota exceeded"):                                                                   "disk quota",
		fatal("remote error: tls: protocol version not supported"):                                     "--tls-max-version",
		fatal("remote error: tls: handshake failure"):                                                  "peer certificate, and one of the members' --cipher-suites",
		fatal("http2: TLSConfig.CipherSuites is missing an HTTP/2-required AES_128_GCM_SHA256 cipher"): "--cipher-suites",
		fatal("invalid database"):                                                                      "docs/procedures/recovery.md",

		fatal("remote error: tls: bad certificate"):         "host names and addresses",
		loggedDiskError + fatal("couldn't find local name"): "name and initial cluster",
	} {
		assert.Contains(t, (&cluster.ExitError{Code: 1, Output: output}).Advice(), want, output)
	}
}

func TestExitOnIncompleteLogOrDifferentKeysAdvisesReplacement(t *testing.T) {
	exitOn := func(cause string) *cluster.ExitError {
		return &cluster.ExitError{Code: 1, Output: `{"level":"fatal","msg":"failed","error":"` + cause + `"}`}
	}
	for _, cause := range []string{"wal: file not found", "wal: slice bounds out of range"} {
		assert.ErrorIs(t, exitOn(cause), member.ErrDataDamaged)
		assert.Contains(t, exitOn(cause).Advice(), "call Replace")
	}
	differentKeys := exitOn("8e9e05c52164694d found data inconsistency with peers")
	assert.Contains(t, differentKeys.Advice(), "call Replace")
	assert.NotErrorIs(t, differentKeys, member.ErrDataDamaged, "the other member may be the damaged one")
}

func TestExitErrorAdviceNamesCertificatesForTLSErrorButNotForHostName(t *testing.T) {
	for cause, want := range map[string]bool{
		"tls: private key does not match public key":                                         true,
		"x509: malformed certificate":                                                        true,
		"error validating peerURLs {PeerURLs:[http://lnx509:2380]}: member count is unequal": false,
		"lookup etcd-tls: no such host":                                                      false,
	} {
		exit := &cluster.ExitError{Code: 1, Output: `{"level":"fatal","msg":"discovery failed","error":"` + cause + `"}`}
		assert.Equal(t, want, strings.Contains(exit.Advice(), "certificate"), cause)
	}
}
