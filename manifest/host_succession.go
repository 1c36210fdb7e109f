package manifest

import (
	"context"
	"errors"
	"fmt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
	"github.com/etcdjoin/etcdjoin/manifest/internal/portcheck"
	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
)

// checkSuccession returns the faults with which the server of m would certainly fail after the removal or stop of old.
func (h *hostFile) checkSuccession(ctx context.Context, old cluster.Seen, m cluster.Member, next hostSettings) error {
	now, _ := h.currentSettings() // a new host has no file yet
	starts := h.supervisor.launch(next)
	s := portcheck.Succession{
		Old:              old.Member,
		Next:             next.ports(),
		Held:             now.ports().Listeners(),
		Child:            starts.asChild,
		ListensElsewhere: classify.Refused(old.Err),
	}
	if peerurl.Overlap(now.own().PeerURLs, old.PeerURLs) {
		s.Running = now.ports()
		s.RunsHere = locked(now.dataDir().database()) && holdsMember(ctx, now.dataDir(), old.ID)
	}
	err := s.TryAddresses(ctx, m.PeerURLs)
	restarts := hostfile.InRestart(ctx) // it keeps the data, and requires that the TLS files are in place
	if stuck := next.checkOldData(ctx, old.Member, now); stuck != nil && !restarts {
		err = errors.Join(err, hostfile.RefuseSuccession(ctx, stuck))
	}
	if tlsFilesAreFinal := restarts || hostfile.CallOf(ctx).Unwrapped && !starts.mayWriteFiles; tlsFilesAreFinal {
		err = errors.Join(err, s.CheckTLS(ctx, m.PeerURLs))
	}
	return err
}

// checkOldData returns an error if the data of the server old cannot be archived. now holds the settings in this
// host's files, whose unit may hide that data.
func (h hostSettings) checkOldData(ctx context.Context, old cluster.Member, now hostSettings) error {
	hidden, dir := now.spec.hiddenData(), now.spec.dataDir()
	if err := h.dataDir().checkArchive(); err != nil || hidden == nil {
		return err
	}
	reusesData := fspath.Equal(h.spec.inWorkDir(dir.Dir), h.spec.inWorkDir(h.spec.dataDir().Dir))
	namesOld := now.memberID == old.ID || peerurl.Overlap(now.own().PeerURLs, old.PeerURLs)
	if !reusesData || !namesOld || !now.ports().MayRun(ctx, old.PeerURLs) { // a new host may have a copy of the files
		return nil
	}
	return reason.Advise(fmt.Errorf("etcd would start on the data of %s after its removal, and that data cannot be archived: %w", old, hidden),
		"stop etcd, move its data away, and repeat the call")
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
