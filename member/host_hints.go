package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// adviseOnStart adds likely mistakes on this host to the error of a join.
func (op *operation) adviseOnStart(err error) error {
	if last := op.report.lastErr; errors.Is(err, reason.ErrNotLive) && errors.Is(last, classify.ErrRejectsNewToken) {
		return reason.WithHint(err, classify.Advice(last.Error()))
	}
	own, _ := op.looker.Last.ByURLs(op.goal.PeerURLs)
	down := own.Voting() && own.Started() && classify.Refused(own.Err) && op.journal.Started() == 0
	if down && errors.Is(err, reason.ErrNoQuorum) && op.startsWithoutDataDir() {
		return reason.WithHint(err, "bring the missing voters back; to restart this one, set Config.DataDir")
	}
	return op.adviseOnClientPort(op.adviseOnOldData(op.adviseOnOnlyVoter(op.adviseOnUnstarted(err))))
}

// adviseOnOnlyVoter explains a start that has failed because the new server cannot reach the only voter.
func (op *operation) adviseOnOnlyVoter(err error) error {
	own, listed := op.looker.Last.ByID(op.journal.Entry.ID)
	loopback := decide.UnreachableLoopback(op.looker.Last, op.read.survey)
	hint := cmp.Or(loopback, decide.UnreachableVoter(op.looker.Last, op.read.survey))
	var exit *cluster.ExitError
	switch {
	case hint == "" || !listed || own.Started():
	case errors.As(err, &exit) && exit.Advice() != "": // the server has failed for another cause first
	case loopback != "" && (exit != nil || errors.Is(err, reason.ErrStalled)):
		return reason.WithHint(reason.Final(err), hint)
	case exit != nil, errors.As(err, new(*cluster.StallError)):
		// The network may recover, or the server may be slow and in another network namespace than this program.
		return reason.WithHint(err, hint)
	}
	return err
}

// adviseOnClientPort explains an error that results from passing a member's client URL as the peer URL.
func (op *operation) adviseOnClientPort(err error) error {
	if own, _ := op.looker.Last.ByURLs(op.goal.PeerURLs); own.Learner && peerurl.Overlap(own.PeerURLs, own.ClientURLs) {
		return reason.WithHint(err, "this peer URL may be the member's client port: call Abort with it, then join with the URL of its peer port")
	}
	if !errors.Is(err, reason.ErrURLInUse) && !errors.Is(err, reason.ErrNameTaken) && !errors.Is(err, reason.ErrAddress) {
		return err
	}
	for _, m := range op.looker.Last.Members {
		switch {
		case !peerurl.Overlap(op.goal.PeerURLs, m.ClientURLs):
		case m.Name == op.goal.Name:
			return reason.WithHint(err, "this is the member's client port: pass its peer URL, "+reason.Shown(strings.Join(m.PeerURLs, ",")))
		default:
			return reason.WithHint(err, fmt.Sprintf("this is the client port of %q: pass the peer URL of the joining member", m.Name))
		}
	}
	return err
}

// adviseOnOldData names the data directory if the started server has run as a removed member. With
// Config.DataDir, the rules find such data before the start.
func (op *operation) adviseOnOldData(err error) error {
	own, listed := op.looker.Last.ByID(op.journal.Started())
	var exit *cluster.ExitError
	if op.config.DataDir != nil || !listed || own.Started() || !errors.As(err, &exit) || !exit.Removed() && exit.Code != 0 {
		return err
	}
	if !exit.Removed() { // an operator or a supervisor may have stopped it
		return reason.WithHint(err, "read etcd's log; Config.DataDir would detect the data of a removed member")
	}
	if hint := decide.OutdatedListHint(op.looker.Last); hint != "" {
		return reason.WithHint(err, "archive the data of the removed member, and "+hint)
	}
	return reason.WithHint(err, "archive the old data of the removed member; Config.DataDir with Config.Rejoin does that")
}

// adviseOnPowerCut names Config.DataDir in the error of an unreachable cluster. Without it, a join
// starts no server until the cluster responds, so after a power cut all hosts wait for each other.
func (r *reader) adviseOnPowerCut(err error) error {
	if !r.startsWithoutDataDir() {
		return err
	}
	return reason.WithHint(err, "check the endpoints; a restart after a power cut needs Config.DataDir")
}

func (s *scope) startsWithoutDataDir() bool {
	return s.verb == VerbJoin && s.config.Start != nil && s.config.DataDir == nil
}

// adviseOnUnstarted adds likely causes to the error's text if a started server never joined.
func (op *operation) adviseOnUnstarted(err error) error {
	own, listed := op.looker.Last.ByID(op.journal.Started())
	stalled := errors.As(err, new(*cluster.StallError))
	if !listed || own.Started() || op.config.Start == nil || !stalled && !strings.Contains(err.Error(), "member count is unequal") {
		return err
	}
	if launch := op.journal.Entry.Server; launch.Starts > 1 {
		err = fmt.Errorf("%w; Start was called again, last with the initial cluster %s, and must replace a server that has another one", err, reason.Shown(launch.InitialCluster))
	}
	if stalled && op.config.DataDir == nil {
		err = fmt.Errorf("%w; a reused volume may hold the data of a removed member (Config.DataDir detects that)", err)
	}
	return err
}

// warnOfShortDeadline warns if ctx ends before a member can be proven dead.
func (op *operation) warnOfShortDeadline(ctx context.Context, wait decide.Act) {
	var proof *cluster.SilenceError
	deadline, limited := ctx.Deadline()
	if !limited || op.goal.Stepping() || !errors.As(wait.Why, &proof) || !proof.Member.Started() || time.Until(deadline) >= proof.Needs-proof.For {
		return
	}
	op.report.warn(fmt.Sprintf("the deadline is too short: proving that %s is dead takes %s, and each call starts over; allow more time", proof.Member, proof.Needs))
}

// warnOfOwnLearner names each learner that an Abort without effect may have been meant for. A learner
// has no name until it starts, so its host counts too.
func (op *operation) warnOfOwnLearner(s cluster.Snapshot) {
	if data := op.journal.Cleanup.Leftover; data.ClusterID != 0 && s.ClusterID != 0 && data.ClusterID != s.ClusterID {
		op.report.warn(fmt.Sprintf("this host's data belongs to member %s of cluster %s, but the endpoints lead to cluster %s; to abort that member's join, correct the endpoints",
			data.MemberID, data.ClusterID, s.ClusterID))
	}
	for _, m := range s.Members {
		named := m.Name != "" && m.Name == op.goal.Name
		if m.Learner && (named || m.ID == op.journal.Cleanup.Leftover.MemberID || !m.Started() && slices.ContainsFunc(m.PeerURLs, op.onOwnHost)) {
			op.report.warn(fmt.Sprintf("%s was kept, because it has another peer URL; to abort its join, pass that URL", m.Member))
		}
	}
}

// onOwnHost reports whether a URL has the host of one of the joining member's peer URLs.
func (s *scope) onOwnHost(raw string) bool {
	return slices.ContainsFunc(s.goal.PeerURLs, func(peer string) bool { return parseAddress(peer).Host() == parseAddress(raw).Host() })
}

// parseAddress parses a URL or an endpoint without a scheme. The result is zero if it is invalid.
func parseAddress(raw string) peerurl.URL {
	if !strings.Contains(raw, "://") {
		raw = "http://" + raw
	}
	u, _ := peerurl.Parse(strings.TrimSuffix(raw, "/"))
	return u
}

// adviseOnOwnEndpoint names the endpoints on the joining host if only these belong to another
// cluster. Debian's package starts such a cluster when it is installed.
func (s *scope) adviseOnOwnEndpoint(err error) error {
	var split *cluster.EndpointsError
	if len(s.goal.PeerURLs) == 0 || !errors.As(err, &split) || !errors.Is(split, reason.ErrWrongCluster) {
		return err
	}
	want := split.Want
	for _, e := range split.Endpoints {
		if s.onOwnHost(e.URL) || parseAddress(e.URL).Loopback() {
			continue
		}
		if want != 0 && e.Status.ClusterID != want {
			return err
		}
		want = e.Status.ClusterID
	}
	var own []string
	for _, e := range split.Endpoints {
		if e.Status.ClusterID != want {
			own = append(own, reason.Shown(e.URL))
		}
	}
	if len(own) == 0 || len(own) == len(split.Endpoints) {
		return err
	}
	return reason.WithHint(err, "leave "+strings.Join(own, " and ")+" out of the endpoints: this member's host runs a separate cluster")
}
