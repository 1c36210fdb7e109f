package manifest

import (
	"context"
	"fmt"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
	"github.com/etcdjoin/etcdjoin/manifest/internal/portcheck"
	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
	"github.com/etcdjoin/etcdjoin/version"
)

// The following code finds the faults with which the new server would certainly fail after the removal or stop of a running voter.

func (h *hostFile) succession(ctx context.Context, c hookCall) portcheck.Succession {
	now, _ := h.currentSettings() // a new host has no file yet
	old := c.RunningVoter
	s := portcheck.Succession{
		Old:              old.Member,
		Next:             c.next.ports(),
		Held:             now.ports().Listeners(),
		Child:            h.supervisor.launch(c.next).asChild,
		ListensElsewhere: classify.Refused(old.Err),
		InRestart:        c.InRestart,
	}
	if peerurl.Overlap(now.own().PeerURLs, old.PeerURLs) {
		s.Running = now.ports()
		s.RunsHere = locked(now.dataDir().database()) && holdsMember(ctx, now.dataDir(), old.ID)
	}
	return s
}

func (h *hostFile) checkAddresses(ctx context.Context, c hookCall) error {
	return h.succession(ctx, c).TryAddresses(ctx, c.member.PeerURLs)
}

func (h *hostFile) checkTrust(ctx context.Context, c hookCall) error {
	return h.succession(ctx, c).CheckTLS(ctx, c.member.PeerURLs, c.RemainingVoters, c.CallerTLS)
}

// checkOldData finds that the data of the replaced server cannot be archived. The unit in this host's files may hide that data.
func (h *hostFile) checkOldData(ctx context.Context, c hookCall) error {
	old, next := c.RunningVoter.Member, c.next
	now, _ := h.currentSettings() // a new host has no file yet
	hidden, dir := now.spec.hiddenData(), now.spec.dataDir()
	if err := next.dataDir().checkArchive(); err != nil || hidden == nil {
		return finding.As(finding.Repairable, err)
	}
	reusesData := fspath.Equal(next.spec.inWorkDir(dir.Dir), next.spec.inWorkDir(next.spec.dataDir().Dir))
	namesOld := now.memberID == old.ID || peerurl.Overlap(now.own().PeerURLs, old.PeerURLs)
	if !reusesData || !namesOld || !now.ports().MayRun(ctx, old.PeerURLs) { // a new host may have a copy of the files
		return nil
	}
	err := fmt.Errorf("etcd would start on the data of %s after its removal, and that data cannot be archived: %w", old, hidden)
	return finding.As(finding.Repairable, reason.Advise(err, "stop etcd, move its data away, and repeat the call"))
}

// checkRoom finds a disk without room for the smallest database that the successor of a running voter can get. The leader's
// can be mostly free pages, and the stop of an old server on this disk frees one log file, so less evidence is only a warning.
// It misses a disk with room for the database, but not for the log or for later writes.
func (*hostFile) checkRoom(ctx context.Context, c hookCall) error {
	if len(c.RemainingVoters) == 0 {
		return nil
	}
	size := slices.Min(mapped(c.RemainingVoters, func(v cluster.Seen) int64 { return v.Status.DBSize }))
	free, _, err := c.next.dataDir().FreeSpace(ctx)
	if err != nil || free >= size {
		return nil //nolint:nilerr // the operation warns of unreadable space
	}
	err = fmt.Errorf("the disk of the data directory has %s free, and the smallest database of the other voters has %s", reason.Size(free), reason.Size(size))
	return finding.As(finding.Repairable, reason.Advise(err, "free disk space, because the archived data stays on that disk; if its file system compresses, stop etcd and repeat the call"))
}

// checkOwnsVoter finds a new host with the configuration of another one, whose voter a rejoin would remove.
func (h *hostFile) checkOwnsVoter(ctx context.Context, c hookCall) error {
	if err := c.next.ports().CheckOwnCertificate(ctx); err != nil { // first, because a missing address is retryable
		return err
	}
	return c.next.ports().CheckOwnAddresses(ctx, h.supervisor.launch(c.next).sameNetwork)
}

func (h *hostFile) checkKeepsClients(_ context.Context, c hookCall) error {
	if !c.next.known() {
		return nil
	}
	now, _ := h.currentSettings() // an unreadable file shows no listener
	return c.next.ports().CheckKeepsClients(c.RunningVoter, now.ports())
}

func (h *hostFile) checkBothSchemes(ctx context.Context, c hookCall) error {
	return c.next.ports().CheckBothSchemes(c.runningRelease(), func() version.Version { return h.releaseToStart(ctx) })
}

// ports returns the input for the checks of ports and TLS.
func (h hostSettings) ports() portcheck.Server {
	const reusePort = "socket-reuse-port"
	return portcheck.Server{
		PeerURLs:         h.spec.AdvertisePeerURLs,
		ClientURLs:       h.spec.AdvertiseClientURLs,
		ListenPeer:       h.spec.ListenPeerURLs,
		ListenClient:     h.spec.ListenClientURLs,
		ListenClientHTTP: setting.SplitList(h.spec.get("listen-client-http-urls")),
		ListenMetrics:    h.spec.MetricsURLs,
		ClientTLS:        portcheck.TLS(h.spec.ClientTLS),
		PeerTLS:          portcheck.TLS(h.spec.PeerTLS),
		Known:            h.known(),
		ReusesPort:       h.spec.get(reusePort) == "true",
		MayReusePort:     h.view().isVariable(reusePort),
		OnHost:           h.onHost,
	}
}

// The following code finds the faults with which a new voter would certainly fail, if the quorum needs it from its add on.

// quorumNeedsAdd reports whether the member is added as a voter, and the quorum is lost until it runs.
func (c hookCall) quorumNeedsAdd() bool { return c.BesideNeededVoter != nil && !c.InMemory }

// checkNeededVoterListens finds a listen address that is missing, or that stays occupied. The start ends the server that
// the supervisor runs now, such as that of Debian's package, so its ports count as free. checkAddresses covers the successor of a running voter.
func (h *hostFile) checkNeededVoterListens(ctx context.Context, c hookCall) error {
	var former []portcheck.Server
	for _, now := range h.supervised() {
		if now.known() {
			former = append(former, now.ports())
		}
	}
	if former == nil && h.content.inPlace() { // the server of an unreadable file may hold any port
		return nil
	}
	return c.next.ports().TryListeners(ctx, former, h.supervisor.launch(c.next).asChild)
}

// checkNeededVoterTrust finds a voter that rejects the new peer certificate, or whose own the new server would reject.
func (*hostFile) checkNeededVoterTrust(ctx context.Context, c hookCall) error {
	if isSuccessor := c.RunningVoter.ID != 0 && c.Unwrapped; isSuccessor { // checkTrust covers it
		return nil
	}
	return c.next.ports().CheckPeerTrust(ctx, c.BesideNeededVoter)
}
