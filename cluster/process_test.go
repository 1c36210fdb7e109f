package cluster_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
)

func TestTooEarlyRecognisesTemporaryStartFailures(t *testing.T) {
	const (
		incompatible = `{"level":"fatal","msg":"discovery failed","error":"incompatible with current running cluster"}`
		young        = `{"level":"warn","msg":"failed to parse cluster version of remote member","remote-member-cluster-version":"not_decided"}`
		untold       = `{"level":"warn","msg":"failed to get version","error":"unexpected status 503"}`
		tooHigh      = `{"level":"warn","msg":"cluster version of remote member is not compatible; too high"}`
		running      = `{"level":"info","msg":"Running: "}`
	)
	for name, tc := range map[string]struct {
		output string
		early  bool
		advice string
	}{
		"the cluster is young":              {young + "\n" + incompatible, true, "when the new cluster has set its version"},
		"nobody tells its version":          {untold + "\n" + incompatible, true, "reach /version"},
		"one is young, another too new":     {young + "\n" + tooHigh + "\n" + incompatible, false, "match the cluster's version"},
		"one is dead, another too new":      {untold + "\n" + tooHigh + "\n" + incompatible, false, "match the cluster's version"},
		"too new, as 3.4 may say it":        {"the running cluster version(3.7.0) is higher than the maximum cluster version(3.4.0) supported\ncannot understand the cluster version of member 1 (not_decided)\nincompatible with current running cluster", false, "match the cluster's version"},
		"nobody says why":                   {incompatible, false, "match the cluster's version"},
		"who was asked is behind":           {`{"msg":"discovery failed","error":"error validating peerURLs: member count is unequal"}`, true, "outdated member list"},
		"the run before was too early":      {running + "\n" + young + "\n" + incompatible + "\n" + running + "\naddress already in use", false, "stop the process that uses the port"},
		"somebody is not asked its version": {untold + "\naddress already in use", false, "stop the process that uses the port"},
	} {
		t.Run(name, func(t *testing.T) {
			exit := &cluster.ExitError{Code: 1, Output: tc.output}
			assert.Equal(t, tc.early, exit.TooEarly())
			assert.Contains(t, exit.Advice(), tc.advice)
		})
	}
}
