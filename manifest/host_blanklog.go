package manifest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/datadir"
	"github.com/etcdjoin/etcdjoin/manifest/internal/portcheck"
	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
	"github.com/etcdjoin/etcdjoin/manifest/internal/yamltext"
)

// etcd needs the other members in initial-cluster only to find its IDs and its peers. So the Start hook of a pod writes
// a blank log with both IDs, and the first pod is already sealed. That saves the restart for the seal, at which each voter
// hashes its keys and applies no write. A wiped disk loses that log, so the seal still protects.
//
// On a log, etcd skips its checks of a join. The hook writes the log only if they would pass:
//
//	etcd's check                               the condition here
//	a peer responds                            portcheck.Newcomer.CheckCallers, with etcd's own TLS files
//	the release suits the cluster version      the same, with the release in the image's tag
//	the cluster is not being downgraded        the same
//	the initial cluster is the member list     both IDs come from that list, and the pod has the listed peer URLs
//	the learners are at most max-learners      admitsLearners
//
// Otherwise etcd starts from the whole member list, and reports the fault itself.
//
// The log stays behind if the data's path or mount changes before the learner has run. The seal would not keep the later
// voter from starting on it. So the hook first records the learner's ID, and that ID never starts on another directory.

// withBlankLog writes the blank log of a new learner if that is safe, and returns c with the files for the data that exists then.
func (h *hostFile) withBlankLog(ctx context.Context, c hookCall) (hookCall, error) {
	if c.NewLearner == nil || c.InMemory || !h.mayStartOnBlankLog(ctx, c) {
		return c, nil
	}
	unreachable := c.newcomer().CheckCallers(ctx)
	own, unreadable := c.NewLearner.ReadAgain(ctx)
	switch dir := datadir.Dir(h.data); {
	case ctx.Err() != nil:
		return c, ctx.Err()
	case holdsMember(ctx, h.data, c.member.ID): // another call on this host was faster
	case unreadable != nil:
	case own.Started() || !own.Learner:
		return c, errStartsEmpty(own, h.data)
	case unreachable == nil && dir.MayWriteBlankLog():
		h.writeBlankLog(c)
	}
	return h.withFiles(ctx, c)
}

// writeBlankLog ignores failures, because etcd creates its own log if there is none.
func (h *hostFile) writeBlankLog(c hookCall) {
	dir := datadir.Dir(h.data)
	err := recordID(blankName(h.path), c.member.ID)
	if err == nil {
		err = dir.WriteBlankLog(c.start.ClusterID, c.member.ID)
	}
	if err != nil && dir.MayWriteBlankLog() { // a failed write can leave the log, so only an empty directory ends the record
		_ = os.Remove(blankName(h.path)) // otherwise the next call replaces the learner
	}
}

// AbandonedLog implements [hostfile.File].
func (h *hostFile) AbandonedLog(ctx context.Context) cluster.ID {
	if id := h.recordedID(blankName(h.path)); id != 0 && h.data.Dir != "" && !holdsMember(ctx, h.data, id) {
		return id
	}
	return 0
}

// mayStartOnBlankLog reports whether this host would certainly run the sealed pod on a blank log.
func (h *hostFile) mayStartOnBlankLog(ctx context.Context, c hookCall) bool {
	mayHaveRun := h.WrittenFor() == c.member.ID
	if h.form != StaticPod || mayHaveRun || !datadir.Dir(h.data).MayWriteBlankLog() || cmp.Or(h.supervisor.mismatches()...) != nil {
		return false
	}
	c.start.InitialCluster = onlySelf(c.start)
	files, err := h.filesFor(ctx, c)
	if err != nil {
		return false
	}
	next, err := h.content.preview(files)
	if err != nil || !next.known() || !next.isSealed() || next.dataDir() != h.data || h.keepsFormerPod(files[0].data) {
		return false
	}
	startsMember := next.own().Name == c.start.Name && peerurl.SameSet(next.own().PeerURLs, c.start.PeerURLs)
	return startsMember && inTables(next.spec.Version) && next.admitsLearners(c.start.Members) && next.podUsesOwnFiles() && next.pod.hasOnlyKnownSettings()
}

// keepsFormerPod reports whether the kubelet may start a former pod on the new log, instead of the pod in next. Beside an
// API server, it keeps even a pod whose file is gone until the promotion, and would then restart a voter without any check.
func (h *hostFile) keepsFormerPod(next []byte) bool {
	now, _ := h.bytes() // an unreadable file differs
	hadPod := h.content.inPlace() || datadir.Dir(h.data).WasUsed()
	isSamePod := bytes.Equal(withID(now, 0), withID(slices.Clone(next), 0))
	return hadPod && !isSamePod && h.BesideAPIServer()
}

// admitsLearners reports whether max-learners allows the learners in this list.
func (h hostSettings) admitsLearners(members []cluster.Member) bool {
	limit, _ := strconv.Atoi(cmp.Or(h.spec.get("max-learners"), "1")) // an invalid value admits none
	return len(filter(members, func(m cluster.Member) bool { return m.Learner })) <= limit
}

// podUsesOwnFiles reports whether etcd would find and own the files that this program writes to its data directory.
// A missing directory is created only if the kubelet would do so too, because the type Directory can guard against a missing disk.
func (h hostSettings) podUsesOwnFiles() bool {
	if uid, _ := h.owner(); uid >= 0 && uid != os.Geteuid() || !h.knowsDataDir() {
		return false
	}
	mounts := h.pod.mounts()
	volume := innermost(mounts, h.spec.DataDir)
	if volume == nil || volume.hostPath == nil || innermost(mounts, h.spec.DataDir+"/member/wal") != volume {
		return false
	}
	return volume.source().Type == defaultHostPath || exists(volume.HostPath)
}

// hasOnlyKnownSettings reports whether the file shows how etcd connects to its peers, and no other container changes the host first.
func (p *podScan) hasOnlyKnownSettings() bool {
	setsProxy := func(variable *yaml.Node) bool { return strings.HasSuffix(strings.ToLower(nameOf(variable)), "_proxy") }
	launch := p.launch()
	return launch.hasAllSettings && !launch.mayWriteFiles && !slices.ContainsFunc(yamltext.Items(p.container, "env"), setsProxy)
}

func (c hookCall) newcomer() portcheck.Newcomer {
	s := c.next.spec
	return portcheck.Newcomer{
		Server: c.next.ports(),
		Limits: portcheck.PeerLimits{
			AllowedCNs:        setting.SplitList(s.get("peer-cert-allowed-cn")),
			AllowedHostnames:  setting.SplitList(s.get("peer-cert-allowed-hostname")),
			CipherSuites:      setting.SplitList(s.get("cipher-suites")),
			MinVersion:        s.get("tls-min-version"),
			MaxVersion:        s.get("tls-max-version"),
			SkipsAddress:      s.get("peer-skip-client-san-verification") == "true",
			HasRevocationList: s.get("peer-crl-file") != "",
		},
		Release:   s.Version,
		ClusterID: c.start.ClusterID,
		Members:   c.start.Members,
		Leader:    c.NewLearner.Leader,
		Awaited:   c.NewLearner.Voters,
	}
}

// blankLogIn returns the member whose blank log is in dir; 0 if there is none.
func blankLogIn(ctx context.Context, dir DataDir) cluster.ID {
	if data, _ := dir.Inspect(context.WithoutCancel(ctx)); carry.Get(data).Blank { // unreadable data is not blank
		return data.MemberID
	}
	return 0
}

// holdsDataOf is [holdsMember], except that a blank log is no data.
func holdsDataOf(ctx context.Context, dir DataDir, id cluster.ID) bool {
	return holdsMember(ctx, dir, id) && blankLogIn(ctx, dir) == 0
}

// checkBlankLog finds a blank log that belongs to another member, or whose member has run. That refuses even a voter
// that the quorum needs, because it would vote without the writes that it has acknowledged. It also finds an abandoned log.
func (h *hostFile) checkBlankLog(ctx context.Context, c hookCall) error {
	dir := c.next.dataDir()
	isFirstStart := c.member.ID != 0 && !resumes(c.start)
	switch id := blankLogIn(ctx, dir); {
	case id == 0 && isFirstStart && h.AbandonedLog(ctx) == c.member.ID: // a join with a quorum has replaced such a learner
		return reason.Advise(reason.Wrapf(reason.ErrDataLost, "%s lacks the blank log that was written for %s, so etcd was not started", h.data.Dir, c.member),
			"call Join, which adds the learner again with a new ID")
	case id == 0:
		return nil
	case id != c.member.ID:
		return reason.Advise(fmt.Errorf("%s has the blank log of member %s, so etcd would start under that ID", dir.Dir, id),
			"set Config.DataDir, or stop etcd and move the directory member away")
	case resumes(c.start) || !c.member.Learner:
		return errStartsEmpty(c.member, dir)
	}
	return nil
}

func errStartsEmpty(m cluster.Member, dir DataDir) error {
	return reason.Advise(reason.Wrapf(reason.ErrDataLost, "%s has run, but %s has none of its data, so etcd was not started", m, dir.Dir),
		"check the data's path and mount; if the data is lost, call Join with Config.DataDir and Config.RejoinIfWiped")
}
