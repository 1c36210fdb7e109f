package member

import (
	"context"
	"errors"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// adviseOnRestart names the steps that continue a rollout which has failed after the stop.
func (op *operation) adviseOnRestart(err error) error {
	if op.report.step == StepCheck || errors.Is(err, context.Canceled) || errors.Is(err, reason.ErrRemoved) {
		return err
	}
	return reason.WithGuess(err, decide.FailedRolloutHint+"; then call Restart again on this host")
}

// adviseOnReplacedCA names a CA file that the running servers have not read.
func (op *operation) adviseOnReplacedCA(err error) error {
	if op.report.step != StepCheck || !errors.Is(err, reason.ErrTLS) || !classify.ClientCertRejected(err) {
		return err
	}
	return reason.WithGuess(err, "if you have replaced the CA file, which etcd reads only at its start, "+
		"restore the old files and change the CA in phases (docs/usage.md)")
}

// adviseOnCutOff names the peer settings if the new server runs, but does not reach the leader.
func (op *operation) adviseOnCutOff(err error) error {
	var stall *cluster.StallError
	if !errors.As(err, &stall) || !stall.Progress.Phase.Answers() || !op.server.CutOff() {
		return err
	}
	if causeKnown := stall.Advice() != "" && stall.Progress.Stalls(); causeKnown {
		return err
	}
	return reason.WithHint(err, "the leader receives nothing from it: check its log, and its peer settings (certificate, CA, allowed names)")
}
