package manifest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/portcheck"
	"github.com/etcdjoin/etcdjoin/member"
)

// This file keeps a voter's ports protected if a join has to apply a Spec that has lost its TLS settings.

// protectedFiles returns files, unless their settings next open a port that requires a certificate in the voter's
// current file. That port then keeps its TLS settings, because a refusal could cost the quorum.
func (h *hostFile) protectedFiles(ctx context.Context, start member.StartSpec, files service, next hostSettings) (service, hostSettings, error) {
	if h.rendered == nil || !joinsVoter(ctx, start) {
		return files, next, nil
	}
	now, found := h.settingsOf(ctx, start)
	if !found && h.WrittenFor() == start.MemberID { // its data has moved
		now, _ = h.currentSettings() // an unreadable file protects no port
	}
	opened := portcheck.OpenedPorts(now.ports(), next.ports())
	if len(opened) == 0 {
		return files, next, nil
	}
	spec := h.original
	for _, port := range opened {
		spec = spec.withTLSOf(port)
	}
	protected := h.rendered.withSpec(spec)
	files, err := protected.filesFor(ctx, start)
	if err == nil {
		next, err = protected.preview(ctx, files)
	}
	problem := fmt.Errorf("with the requested settings, %w without a certificate", openport.Err)
	const hint = "correct their TLS files and URLs; " + portcheck.ForceHint
	if err != nil || len(portcheck.OpenedPorts(now.ports(), next.ports())) > 0 { // its peer URL has http, so the quorum cannot use this voter
		return nil, next, reason.Advise(problem, hint)
	}
	hostfile.Advise(ctx, fmt.Errorf("etcd keeps the TLS settings in %s, because %w", h.path, problem), hint)
	return files, next, nil
}

// withTLSOf returns s with the TLS files of that port, and with https in its URLs.
func (s Spec) withTLSOf(port portcheck.Port) Spec {
	lists := []string{listenPeer}
	if port.Kind == openport.Peer {
		s.PeerTLS = TLS(port.TLS)
	} else {
		s.ClientTLS = TLS(port.TLS)
		lists = []string{"advertise-client-urls", listenClient, "listen-client-http-urls"}
	}
	s.Settings = maps.Clone(s.Settings)
	for _, name := range filter(lists, func(name string) bool { return s.get(name) != "" }) {
		urls := strings.Split(strings.ReplaceAll(s.get(name), "http://", "https://"), ",")
		s.set(name, strings.Join(slices.Compact(slices.Sorted(slices.Values(urls))), ","))
	}
	return s
}

// checkFirstFileOfMember compares next with the voters if a join writes the first file for a member with data, as in
// a takeover or on a new system disk. It only warns while the quorum needs that member.
func (h *hostFile) checkFirstFileOfMember(ctx context.Context, start member.StartSpec, next hostSettings) error {
	if h.rendered == nil || h.Starts(start.PeerURLs) {
		return nil
	}
	ctx = hostfile.With(ctx, func(c *hostfile.Call) { c.Voters = c.VotersBesideData })
	return next.ports().CheckOpenPorts(ctx, hostfile.CallOf(ctx).HasQuorum)
}
