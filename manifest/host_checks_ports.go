package manifest

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/ask"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
	"github.com/etcdjoin/etcdjoin/manifest/internal/datadir"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/manifest/internal/portcheck"
)

// The following code keeps a voter's ports protected if a join has to apply a Spec that has lost that protection.

// withProtectedFiles returns c, unless its settings admit clients that the voter's current file keeps out.
// The voter then keeps that protection, because a refusal could cost the quorum.
func (h *hostFile) withProtectedFiles(ctx context.Context, c hookCall) (hookCall, error) {
	if h.rendered == nil || !c.joinsVoter() {
		return c, nil
	}
	now := h.protectedSettings(ctx, c)
	spec, kept := h.original.withProtectionOf(now, c.next)
	if plain := openport.Plain(c.next.spec.ListenClientURLs); !now.known() && len(openport.OnNetwork(plain)) > 0 && h.hasServedOnlyTLS(c) {
		local := []string{"http://127.0.0.1:" + address.TCP(plain[0]).Port()}
		spec.ListenClientURLs, spec.AdvertiseClientURLs, kept = local, local, "its clients on localhost"
	}
	if kept == "" {
		return c, nil
	}
	c.former = now
	protected := h.rendered.withSpec(spec)
	if c.files, c.faulty = protected.filesFor(ctx, c); c.faulty == nil {
		c.next, c.faulty = protected.preview(c.files)
	}
	if err := cmp.Or(h.judge(ctx, ofProtection, c)...); err != nil {
		return c, err
	}
	hostfile.Advise(ctx, fmt.Errorf("etcd keeps %s in %s, because the requested settings admit further clients", kept, h.path), protectionHint)
	return c, nil
}

const protectionHint = "correct their TLS files and URLs; " + portcheck.ForceHint

// protectedSettings returns the current settings of the voter that c starts; zero if they are unreadable.
func (h *hostFile) protectedSettings(ctx context.Context, c hookCall) hostSettings {
	now, found := h.settingsOf(ctx, c.start)
	if !found && h.WrittenFor() == c.member.ID { // its data has moved
		now, _ = h.currentSettings() // an unreadable file protects no port
	}
	return now
}

// checkKeepsProtection finds that the Spec cannot keep the protection. Its peer URL then has http, so the quorum cannot use this voter.
func (*hostFile) checkKeepsProtection(_ context.Context, c hookCall) error {
	if c.faulty == nil && len(portcheck.OpenedPorts(c.former.ports(), c.next.ports())) == 0 {
		return nil
	}
	return reason.Advise(fmt.Errorf("with the requested settings, %w without a certificate", openport.Err), protectionHint)
}

// admissionSettings restrict which certificates of the CA a port accepts.
var admissionSettings = strings.Fields("client-cert-allowed-hostname client-crl-file peer-cert-allowed-cn peer-cert-allowed-hostname peer-crl-file")

// withProtectionOf returns s with the protection of now that next lacks. kept describes it; "" if there is none.
func (s Spec) withProtectionOf(now, next hostSettings) (_ Spec, kept string) {
	s.Settings = maps.Clone(s.Settings)
	if now.known() && now.ports().ServesOnlyLocalClients() && next.ports().OpensClientPort() {
		local := []string{"http://localhost:2379"} // etcd's default
		s.ClientTLS, s.ListenClientURLs, s.AdvertiseClientURLs = now.spec.ClientTLS, local, local
		if len(now.spec.ListenClientURLs) > 0 {
			s.ListenClientURLs, s.AdvertiseClientURLs = now.spec.ListenClientURLs, now.spec.AdvertiseClientURLs
		}
		kept = "its clients on localhost"
	}
	for _, port := range portcheck.OpenedPorts(now.ports(), next.ports()) {
		s, kept = s.withTLSOf(port), "the TLS settings"
	}
	for _, name := range admissionSettings {
		if value := now.spec.get(name); value != "" && next.spec.get(name) == "" {
			s.set(name, value)
			kept = "the TLS settings"
		}
	}
	return s, kept
}

// hasServedOnlyTLS reports whether the voter's data lists only https client URLs for it, while no quorum can show that
// the other voters lack TLS too.
func (h *hostFile) hasServedOnlyTLS(c hookCall) bool {
	data, _ := datadir.Describe(h.data.database()) // an unreadable database lists no member
	own, _ := ask.Find(cluster.List{Members: data.Members}, c.member.ID)
	return c.stake != spareVoter && len(own.ClientURLs) > 0 && len(openport.Secure(own.ClientURLs)) == len(own.ClientURLs)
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
	for _, name := range filter(lists, func(name string) bool { return s.get(name) != "" }) {
		urls := strings.Split(strings.ReplaceAll(s.get(name), "http://", "https://"), ",")
		s.set(name, strings.Join(slices.Compact(slices.Sorted(slices.Values(urls))), ","))
	}
	return s
}

// checkOpenPorts compares the next settings with the voters.
func (*hostFile) checkOpenPorts(ctx context.Context, c hookCall) error {
	with := portcheck.Comparison{Voters: c.Voters, InMemory: c.InMemory, InRestart: c.InRestart}
	if c.occasion == atRestart {
		with.All = append(slices.Clone(c.RemainingVoters), c.RunningVoter)
	}
	return c.next.ports().CheckOpenPorts(ctx, with)
}

// checkPortsOfRunning compares the files and their server with the voters. The supervisor starts edited files
// before any call. A port that the Spec opens too is exempt, because a Restart has forced that change.
func (h *hostFile) checkPortsOfRunning(ctx context.Context, c hookCall) error {
	ports := c.next.ports()
	if h.rendered != nil {
		requested := h.original.overridden(new(Faults)) // another check warns of a faulty Spec
		requested.AdvertisePeerURLs = c.member.PeerURLs
		ports, c.member = ports.WithoutRequested(hostSettings{spec: requested.withDefaults()}.ports(), c.member)
	}
	open := ports.CheckOpenPorts(ctx, portcheck.Comparison{Voters: c.Voters, InMemory: c.InMemory})
	found := finding.Map(open, func(fault error, kind finding.Kind) error {
		if kind != finding.Certain {
			return finding.As(kind, fault)
		}
		hint := reason.Hint(fault) + ", and call Restart"
		if h.rendered != nil {
			hint = "call Restart, which writes the requested settings"
		}
		return reason.Advise(fmt.Errorf("etcd is left running; with its current files, %w", reason.WithoutAdvice(fault)), hint)
	})
	if finding.Faults(found) != nil {
		return found
	}
	doubt := func(warning error) { found = finding.All(found, finding.Doubt(warning)) }
	if err := c.Voters.CheckServing(ctx, c.member, doubt); err != nil { // the files were corrected after its start
		return finding.All(found, reason.Advise(fmt.Errorf("etcd is left running; %w", err), "call Restart, so that etcd reads its current files"))
	}
	return found
}

// The following code keeps a Restart from dropping the settings with which a voter's file keeps clients out.
// A refusal keeps no voter down, because a join starts it from that file.

func (h *hostFile) checkKeepsAdmission(_ context.Context, c hookCall) error {
	next := c.next.spec
	namesPeers := next.get("peer-cert-allowed-cn")+next.get("peer-cert-allowed-hostname") != ""
	return h.checkDropsNone(c, func(now hostSettings) []string {
		return filter(admissionSettings, func(name string) bool {
			replaced := namesPeers && strings.HasPrefix(name, "peer-cert-allowed-") // etcd accepts only one of the two
			return now.spec.get(name) != "" && next.get(name) == "" && !replaced
		})
	})
}

// checkKeepsTLS guards a stopped voter. checkOpenPorts refuses the change for a running one, unless another voter has made it.
func (h *hostFile) checkKeepsTLS(_ context.Context, c hookCall) error {
	return h.checkDropsNone(c, func(now hostSettings) []string { return portcheck.LostTLSSettings(now.ports(), c.next.ports()) })
}

// checkDropsNone returns an error if dropped names a setting of the hooks' current file that Spec.Without lacks.
// It accepts the return from settings with which the voter has never served to those of a replaced file.
func (h *hostFile) checkDropsNone(c hookCall, dropped func(hostSettings) []string) error {
	if !c.next.known() {
		return nil
	}
	unintended := func(now hostSettings) []string {
		return filter(dropped(now), func(name string) bool { return !slices.Contains(h.original.Without, name) })
	}
	var names []string
	for _, now := range h.supervised() {
		names = unique(append(names, unintended(now)...))
	}
	keepsAll := func(former hostSettings) bool { return len(unintended(former)) == 0 }
	if len(names) == 0 || h.isUntried() && slices.ContainsFunc(h.replacedSettings(), keepsAll) {
		return nil
	}
	return reason.Advise(fmt.Errorf("etcd would admit further clients, because the requested settings lack or do not use these settings of %s: %s",
		h.path, strings.Join(names, ", ")),
		"correct the requested settings, or call Join to start a stopped voter with its current file; if the change is intended, list these names in Spec.Without")
}

// replacedSettings returns the settings in the readable copies that keepCopy has made.
func (l location) replacedSettings() (all []hostSettings) {
	dir, prefix := filepath.Split(hiddenName(l.path, "replaced-"))
	entries, _ := os.ReadDir(filepath.Clean(dir)) // an unreadable directory shows no copy
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), prefix) {
			continue
		}
		if former, err := (location{l.form, filepath.Join(dir, entry.Name())}).load(); err == nil {
			all = append(all, former)
		}
	}
	return all
}
