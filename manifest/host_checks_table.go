package manifest

import (
	"context"
	"slices"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
)

// A hostCheck is one row of [hostChecks].
type hostCheck struct {
	finds string // for checks.md
	only  only
	cells cells
	run   func(*hostFile, context.Context, hookCall) error // returns a finding; it changes nothing, and neither warns nor reads values of the context
}

// cells holds for each occasion the highest stake at which a check refuses. Above that stake, it warns.
type cells [occasions]stake

const (
	never stake = iota // the check does not run
	warns              // the check refuses at no stake
)

// only lists the conditions of a row. Its check runs if all of them hold.
type only []condition

// A condition describes the call or the kind of host. Evidence of a fault belongs to the check.
type condition struct {
	name  string // for checks.md
	holds func(*hostFile, hookCall) bool
}

func ofCall(name string, holds func(hookCall) bool) condition {
	return condition{name, func(_ *hostFile, c hookCall) bool { return holds(c) }}
}

var (
	always only

	specFiles   = condition{"a Spec", func(h *hostFile, _ hookCall) bool { return h.rendered != nil }}
	editedFiles = condition{"existing files", func(h *hostFile, _ hookCall) bool { return h.rendered == nil }}
	staticPod   = condition{"a pod", func(h *hostFile, _ hookCall) bool { return h.form == StaticPod }}
	// checkKeepsSettings guards the files of another tool.
	ownFiles = condition{"files that the hooks have written from a Spec", func(h *hostFile, _ hookCall) bool {
		return h.rendered != nil && h.rendered.writtenByHooks()
	}}
	// A join checks a member that has data only if it uses an existing unit or pod, or gets its first file from a Spec, as in a takeover.
	newSettings = condition{"settings that are new to the hooks", func(h *hostFile, c hookCall) bool {
		return !c.start.Restart || h.rendered == nil || !h.Starts(c.member.PeerURLs)
	}}
	// Restart requires that the TLS files are in place. So a Replace with the program's own code in the hooks misses a missing CA.
	finalTLSFiles = condition{"TLS files that no other code can still write", func(h *hostFile, c hookCall) bool {
		return c.InRestart || c.Unwrapped && !h.supervisor.launch(c.next).mayWriteFiles
	}}
	directStart = condition{"a supervisor that runs no other code before etcd", func(h *hostFile, c hookCall) bool {
		return !h.supervisor.launch(c.next).mayWriteFiles
	}}

	aFounding      = ofCall("a founding", func(c hookCall) bool { return c.founding != nil })
	aLearner       = ofCall("a learner", func(c hookCall) bool { return c.member.Learner })
	aVoter         = ofCall("a voter", func(c hookCall) bool { return !c.member.Learner })
	joiningVoter   = ofCall("a voter that a join starts", hookCall.joinsVoter)
	runningVoter   = ofCall("a running voter", func(c hookCall) bool { return c.stake == noVote })
	stoppedVoter   = ofCall("a stopped voter", func(c hookCall) bool { return c.stake != noVote })
	givenUpVoter   = ofCall("a voter that is given up", func(c hookCall) bool { return c.RunningVoter.ID != 0 })
	noVoterGivenUp = ofCall("no voter that is given up", func(c hookCall) bool { return c.RunningVoter.ID == 0 })
	neededAdd      = ofCall("a new voter that the quorum needs", hookCall.quorumNeedsAdd)
	changedQuorum  = ofCall("a change that can cost a voter", hookCall.changesQuorum)
	aRejoin        = ofCall("a rejoin", func(c hookCall) bool { return c.Rejoins })
	// The error of a return names the settings that differ, and the clients that they admit.
	noReturn       = ofCall("no return to the previous files", func(c hookCall) bool { return c.Previous == nil })
	unreadableList = ofCall("an unreadable member list", func(c hookCall) bool { return c.ClusterUnreadable })
	hasResponded   = ofCall("a server that has responded", func(c hookCall) bool { return c.server != hostfile.MayBeStarting })
	realServers    = ofCall("real servers", func(c hookCall) bool { return !c.InMemory })
)

func (conditions only) hold(h *hostFile, c hookCall) bool {
	return !slices.ContainsFunc(conditions, func(one condition) bool { return !one.holds(h, c) })
}

// A step groups the checks that need the same facts. All checks of a step run, and a refusal skips the later steps.
type step int

const (
	ofFounder       step = iota // with hookCall.next, before a founding reads the data
	ofNewCluster                // with hookCall.founding, if the data is empty or unused
	ofFounderData               // with hookCall.config, if the data is the founder's
	ofCluster                   // before the other checks of the host, whose hints would harm a second cluster
	ofForcedPod                 // before a join deletes force-new-cluster
	ofHost                      // the only step whose refusal skips no other
	ofData                      // before the decision whether a voter keeps its files
	ofWrites                    // with hookCall.next, before every start: the files may be rendered, edited, kept or put back
	ofKeptFiles                 // with hookCall.next, if the files stay unchanged; this is then the last step of a start
	ofSettings                  // with hookCall.faulty
	ofProtection                // with hookCall.next and hookCall.faulty, after a join has added the protection of the voter's file
	ofFiles                     // with hookCall.files and hookCall.next
	ofAddresses                 // last before a start, because a wrong URL would otherwise be reported twice
	ofUnsealedFiles             // with hookCall.next, before the seal is written
	ofSeal                      // after that write, or its refusal
)

// The columns of hostChecks are: found, add, preview, start, restart, running, seal.
var (
	beforeChange = cells{neededVoter, neededVoter, never, never, neededVoter, never}
	warnsEarly   = cells{warns, warns, warns, never, warns, never}
	warnsOfFiles = cells{warns, warns, warns, warns, warns, never}
)

// hostChecks decides which check of the host runs on which occasion, and whether it refuses. checks.md is generated from it.
var hostChecks = map[step][]hostCheck{
	ofFounder: {
		{"the unit hides the data, which may hold a cluster already", only{aFounding}, cells{atFound: neededVoter},
			func(_ *hostFile, _ context.Context, c hookCall) error { return c.next.spec.checkFounderSeesData() }},
	},
	ofNewCluster: {
		{"a join of this host is unfinished", only{aFounding}, cells{atFound: neededVoter},
			func(_ *hostFile, ctx context.Context, c hookCall) error { return c.founding.checkNoPendingJoin(ctx) }},
		{"a host of Founding.Known responds, or rejects the client", only{aFounding}, cells{atFound: neededVoter},
			func(_ *hostFile, ctx context.Context, c hookCall) error { return c.founding.checkNoClusterExists(ctx) }},
	},
	ofFounderData: {
		{"the founder's data lacks its restored database, or the release cannot read it", only{aFounding}, cells{atFound: neededVoter},
			func(_ *hostFile, ctx context.Context, c hookCall) error {
				return checkFounderData(ctx, *c.config, c.start)
			}},
	},
	ofCluster: {
		{"the release would crash the servers of 3.4", always, cells{atStart: neededVoter, atRestart: neededVoter}, (*hostFile).checkSpares34},
		{"the files would replace or hide those of a running member of another cluster", only{specFiles},
			beforeChange, (*hostFile).checkSparesOtherCluster},
		{"the same, because another program may have added the member", only{specFiles, aLearner}, cells{atStart: noVote}, (*hostFile).checkSparesOtherCluster},
	},
	ofForcedPod: {
		{"a pod that may be running sets force-new-cluster, and the deletion would restart it",
			only{staticPod, joiningVoter}, cells{atStart: neededVoter}, (*hostFile).checkPodIsUnforced},
	},
	ofHost: {
		{"etcd may run with other settings than the hooks read or write: a second file or a fixed UID of the pod, a masked or another unit, a variable, hidden data, a setting of another release", always,
			cells{neededVoter, neededVoter, warns, warns, neededVoter, never},
			func(h *hostFile, _ context.Context, _ hookCall) error {
				return finding.All(h.supervisor.mismatches()...)
			}},
		{"the supervisor lacks the program, its user or its log, or passes on a proxy", always,
			cells{neededVoter, neededVoter, neededVoter, never, neededVoter, never},
			func(h *hostFile, _ context.Context, c hookCall) error { return h.supervisor.check(c) }},
	},
	ofData: {
		{"the installed minor release is undeclared", only{specFiles}, cells{atRestart: neededVoter}, (*hostFile).checkDeclared},
		{"the database records a live voter as removed, which 3.6 would enforce", always, cells{atRestart: neededVoter}, (*hostFile).checkSparesVoters},
		{"a disk of /etc/fstab is unmounted, and can have the data of this host's former member", always, cells{atAdd: neededVoter}, (*hostFile).checkDataIsNotUnmounted},
		{"the log of the running server lacks a file or a block",
			only{runningVoter}, cells{atRestart: neededVoter}, (*hostFile).checkLogIsComplete},
		{"the Start hook would refuse the release after a change that costs a voter",
			only{changedQuorum}, cells{atAdd: warns, atPreview: warns}, (*hostFile).checkLaterStart},
	},
	ofWrites: {
		{"the files set force-new-cluster", always, cells{atStart: neededVoter, atRestart: neededVoter}, (*hostFile).checkIsUnforced},
		{"a mount hides a newer copy of the member's data", always, cells{atStart: neededVoter, atRestart: neededVoter}, (*hostFile).checkStartsOnNewestCopy},
		{"the data is the blank log of another member, or of one that has run", always, cells{atStart: neededVoter}, (*hostFile).checkBlankLog},
	},
	ofKeptFiles: {
		{"the voter's files differ from the Spec",
			only{specFiles, aVoter, noReturn}, cells{atStart: warns, atRunning: warns}, (*hostFile).checkSpecIsApplied},
		{"the voter keeps another name than the requested one", always, cells{atStart: warns}, (*hostFile).checkKeptName},
		{"a kept certificate has expired, or is for another member", always, cells{atStart: warns}, (*hostFile).checkCertificates},
		{"a mount hides a copy of the member's data that is newer or in use", always, cells{atRunning: neededVoter}, unsafeStart((*hostFile).checkCovered)},
		{"the member runs without a disk of /etc/fstab", always, cells{atRunning: neededVoter}, unsafeStart((*hostFile).checkDiskIsMounted)},
		{"the files still set force-new-cluster", always, cells{atRunning: neededVoter},
			unsafeStart(func(h *hostFile, _ context.Context, _ hookCall) error { return h.Audit() })},
		{"another supervisor has started the server", always, cells{atRunning: neededVoter},
			unsafeStart(func(h *hostFile, ctx context.Context, c hookCall) error {
				return h.supervisor.checkServer(ctx, c.next.dataDir().database())
			})},
		{"the member responds, but no server uses this host's copy of its data",
			only{hasResponded}, cells{atRunning: neededVoter}, (*hostFile).checkDataIsUsed},
		{"a port of the running server admits clients that the voters and the Spec keep out", always,
			cells{atRunning: neededVoter}, (*hostFile).checkPortsOfRunning},
	},
	ofSettings: {
		{"the Spec's directory has an older copy of the member's data", only{specFiles}, cells{atStart: neededVoter, atRestart: neededVoter}, (*hostFile).checkKeepsData},
		{"the settings are faulty; a member with data starts on them unless they force a new cluster", always,
			cells{neededVoter, neededVoter, neededVoter, neededVoter, neededVoter, never}, (*hostFile).checkSettings},
	},
	ofProtection: {
		{"the Spec opens a port that the voter's file protects, and cannot keep that protection",
			only{specFiles, joiningVoter}, cells{atStart: neededVoter}, (*hostFile).checkKeepsProtection},
	},
	ofFiles: {
		{"a drop-in overrides the Spec, or the rendered files cannot be read back", only{specFiles}, warnsOfFiles,
			func(_ *hostFile, _ context.Context, c hookCall) error { return c.next.doubts }},
		{"a probe or a start timeout would end a slow catch-up, or a package would undo the edit", only{editedFiles}, warnsOfFiles, (*hostFile).checkEditLasts},
		{"a TLS file is missing, unusable, expired or for another address", always, warnsEarly,
			func(_ *hostFile, _ context.Context, c hookCall) error { return c.next.ports().CheckTLSFiles() }},
		{"the pod has no volume for a file that etcd needs", always, warnsEarly,
			func(_ *hostFile, _ context.Context, c hookCall) error { return c.next.view().checkFilesAreMounted() }},
		{"a certificate has expired or is for another member",
			only{unreadableList}, cells{atStart: warns}, (*hostFile).checkCertificates},
		{"the new cluster would admit any client, although its settings or its caller expect TLS", always, cells{atFound: neededVoter},
			func(_ *hostFile, _ context.Context, c hookCall) error { return c.next.ports().CheckFounder(c.founder) }},
		{"a listener would admit clients that the voters keep out", always, cells{atAdd: neededVoter, atPreview: warns, atRestart: noVote}, (*hostFile).checkOpenPorts},
		{"the same, at a start", only{newSettings}, cells{atStart: spareVoter}, (*hostFile).checkOpenPorts},
		{"a stopped voter would lose TLS or a CA that Spec.Without does not name",
			only{ownFiles, stoppedVoter, noReturn}, cells{atRestart: neededVoter}, (*hostFile).checkKeepsTLS},
		{"the voter would lose an allowed name or a revocation list that Spec.Without does not name",
			only{ownFiles, noReturn}, cells{atRestart: neededVoter}, (*hostFile).checkKeepsAdmission},
		{"cipher-suites lacks the suite for HTTP/2, or an https peer port has no certificate", always, beforeChange, (*hostFile).checkRunsWithTLS},
		{"the quota is below the size of the database", always, beforeChange, (*hostFile).checkQuota},
		{"the quota is unset, and all voters have a larger one", always, cells{atAdd: warns}, (*hostFile).checkDefaultQuota},
		{"the data would be on no lasting volume, or wal-dir on a mount point", always, beforeChange, (*hostFile).checkMounts},
		{"a peer URL leads to another listener, or has the wrong scheme", always, beforeChange,
			func(_ *hostFile, _ context.Context, c hookCall) error {
				return c.next.ports().CheckPeerURLs(c.member.PeerURLs)
			}},
		{"all client URLs at which the voter serves would close",
			only{realServers}, cells{atRestart: neededVoter}, (*hostFile).checkKeepsClients},
		{"the Spec would discard settings that another tool has written", only{specFiles},
			cells{neededVoter, neededVoter, never, noVote, neededVoter, never}, (*hostFile).checkSparesOtherTool},
		{"etcd would delete other files in its wal-dir", always, cells{never, neededVoter, warns, noVote, warns, never}, (*hostFile).checkWALDir},
		{"a file cannot be written", always, cells{neededVoter, neededVoter, neededVoter, never, neededVoter, never}, (*hostFile).checkWritable},
	},
	ofAddresses: {
		{"two listen URLs overlap", always, cells{warns, neededVoter, never, never, neededVoter, never},
			func(_ *hostFile, _ context.Context, c hookCall) error {
				overlap := c.next.ports().CheckListenersApart(c.runningRelease())
				if c.quorumNeedsAdd() {
					return finding.As(finding.Certain, overlap)
				}
				return overlap
			}},
		{"the release would serve only https at a client port that has http too", always,
			cells{warns, neededVoter, never, never, neededVoter, never}, (*hostFile).checkBothSchemes},
		{"the successor of a running voter cannot listen, or its peer URL leads nowhere or does not resolve",
			only{givenUpVoter}, cells{atAdd: neededVoter, atRestart: neededVoter}, (*hostFile).checkAddresses},
		{"a rejoin would remove a voter, and this host lacks its address or has a certificate for another one",
			only{aRejoin, realServers}, cells{atAdd: neededVoter}, (*hostFile).checkOwnsVoter},
		{"the data of a running voter that is replaced cannot be archived: it is a link, a mount point, read-only, or hidden by the unit",
			only{givenUpVoter}, cells{atAdd: neededVoter}, (*hostFile).checkOldData},
		{"the disk of a running voter's successor has no room for the database",
			only{givenUpVoter, realServers}, cells{atAdd: neededVoter}, (*hostFile).checkRoom},
		{"the successor of a running voter cannot use its TLS files, or would be rejected by a voter or the caller",
			only{givenUpVoter, finalTLSFiles}, cells{atAdd: neededVoter, atRestart: neededVoter}, (*hostFile).checkTrust},
		{"a new voter that the quorum needs cannot listen",
			only{neededAdd, noVoterGivenUp}, cells{atAdd: neededVoter}, (*hostFile).checkNeededVoterListens},
		{"a new voter that the quorum needs would be rejected by a voter",
			only{neededAdd, directStart}, cells{atAdd: neededVoter}, (*hostFile).checkNeededVoterTrust},
		{"the unit's user cannot read a key with which the successor of a running voter starts",
			only{givenUpVoter}, cells{atAdd: neededVoter, atRestart: noVote}, (*hostFile).checkReadsKeys},
	},
	ofUnsealedFiles: {
		{"the sealed files could not start the member, because its data is missing or a setting conflicts with the seal", always, cells{atSeal: neededVoter},
			func(_ *hostFile, ctx context.Context, c hookCall) error {
				return c.next.checkSealable(ctx, c.member, c.server)
			}},
	},
	ofSeal: {
		{"the supervisor can start etcd without the seal: from a second file of the pod, another unit or a drop-in", always, cells{atSeal: neededVoter},
			func(h *hostFile, _ context.Context, _ hookCall) error { return h.supervisor.checkSeal() }},
		{"the voter runs with unsealed settings of another tool", only{specFiles, aVoter}, cells{atSeal: neededVoter},
			func(h *hostFile, ctx context.Context, c hookCall) error {
				return h.checkSealedByOtherTool(ctx, c.member.ID)
			}},
	},
}
