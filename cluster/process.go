package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// ExitError says how a server process ended.
type ExitError struct {
	Code   int
	Output string // the last of what it logged: some 16 KiB reach back to why
	// Ended is when, by the clock of who asks; whole seconds will do. Zero: not known. It tells
	// the end of this run from that of one before.
	Ended time.Time
}

// exitMeanings are etcd's exit codes as a joiner meets them (3.3 to 3.8-alpha, run). That a
// member was removed is for the leader to say.
var exitMeanings = map[int]string{
	0: "its member may have been removed",
	1: "wrong initial cluster, URLs or version, or a removed member",
	2: "a wrong flag, or a panic",

	-1:  "killed by a signal",
	126: "the program is not executable",
	127: "the program was not found",
	134: "SIGABRT",
	135: "SIGBUS: a truncated database file or a disk error",
	137: "SIGKILL: out of memory, or killed by its supervisor",
	139: "SIGSEGV",
	143: "SIGTERM: stopped by its supervisor or an operator",
}

func (e *ExitError) Error() string {
	text := fmt.Sprintf("etcd exited with code %d", e.Code)
	out := e.cause()
	explained := out != "" && e.Code >= 0 && e.Code <= 2 // etcd's own message is more exact than its exit code
	if m := exitMeanings[e.Code]; m != "" && !explained {
		text += " (" + m + ")"
	}
	if killed := e.Code == -1 || e.Code == 137 || e.Code == 143; out != "" && !killed { // the log does not explain a kill
		text += ": " + shortenCause(out)
	}
	return text
}

// exitAdvice is what to do about what etcd says last.
var exitAdvice = []struct{ words, hint string }{
	{"incompatible with current running cluster", "match the cluster's version (Config.ServerVersion)"},
	{"detected disallowed v2 WAL", v2Leftovers},
	{"non-metadata legacy v2 request", v2Leftovers},
	{"disallowed custom content in v2store", v2Leftovers},
	{"unmarshal should never fail", "this release cannot read log entries of etcd 3.5: start the member with 3.6, or with 3.7.4 or a later 3.7"},
	{"invalid downgrade", "the data is from a newer minor release: start the member with that release"},
	{unequal, "call Join again: etcd started with an outdated member list"},
	{"couldn't find local name", "start etcd with the name and initial cluster from StartSpec"},
	{"has already been bootstrapped", "start etcd with --initial-cluster-state=existing and an empty data directory"},
	{"no space left on device", "free disk space on the joining host"},
	{"address already in use", "stop the process that uses the port, or choose another port"},
	{"flag provided but not defined", "render the flags for the installed etcd version"},
	{"permission denied", "let etcd's user write its data directory and read its files"},
	{wasRemoved, "pass the endpoints of other members and set Config.Rejoin to join as a new member"},
	{`/members\": EOF`, "with TLS, check the host names and addresses in its peer certificate; otherwise call Join again"},
}

const v2Leftovers = "the cluster has data of the v2 API, which etcd 3.6 and later cannot read: use 3.5 for this member, " +
	"or follow the steps of hazard v2-leftovers (docs/hazards.md) and join again with an empty data directory"

// wasRemoved is what a server says whose member was removed, before it ends and all else fails.
const wasRemoved = "the member has been permanently removed from the cluster"

// undecided is what a server tells for its cluster's version until the first leader has set it.
const undecided = "not_decided"

// misfits is what is said of a version that does not fit, since 3.4 and before. Whose version
// was not told is passed over.
var misfits = []string{"is not compatible; too ", "than the minimal cluster version", "than the maximum cluster version"}

// refusedAdvice is the same about the TLS error that a server has ended for. One somewhere
// in its log may be anybody's.
var refusedAdvice = []struct{ words, hint string }{
	{"tls: expired certificate", "check the dates of its peer certificate and both clocks"},
	{"unknown certificate authority", "use a peer certificate from a CA that the members trust"},
	{"tls: bad certificate", "check the host names and addresses in its peer certificate, and that it allows server and client usage"},
	{"tls:", "check the certificates of the new server"},
	{"x509:", "check the certificates of the new server"},
}

// Advice is what a person should do, where the output tells.
func (e *ExitError) Advice() string {
	said := lastWords(e.Output)
	for _, a := range refusedAdvice {
		if strings.Contains(said, a.words) {
			return a.hint
		}
	}
	output := lastRun(e.Output)
	switch {
	case e.untold() && strings.Contains(output, undecided):
		return "call Join again in a few seconds, when the new cluster has set its version"
	case e.untold():
		return "let the joining host reach /version at the members' peer URLs, then call Join again"
	}
	for _, a := range exitAdvice {
		if strings.Contains(output, a.words) {
			return a.hint
		}
	}
	if e.Code == 137 {
		return "check the server's memory limit, the kernel log, and its startup and liveness probes"
	}
	return ""
}

// Removed reports whether it ended because its member was removed, by its own word.
func (e *ExitError) Removed() bool { return strings.Contains(lastRun(e.Output), wasRemoved) }

// TooEarly reports whether it ended, with nothing written, for what passes by itself: nobody
// could tell it the cluster's version, or the member that it asked for the list was behind.
func (e *ExitError) TooEarly() bool {
	return e.untold() || strings.Contains(lastRun(e.Output), unequal)
}

// unequal is what it says where the list that it got is not the one it was started with.
const unequal = "member count is unequal"

// untold reports whether nobody could tell it the cluster's version. A young cluster has none
// yet: the first leader decides on it at once or, on a busy machine, four seconds later, and
// takes members before (3.4.13, seen).
func (e *ExitError) untold() bool {
	run := lastRun(e.Output)
	says := func(words string) bool { return strings.Contains(run, words) }
	return says("incompatible with current running cluster") && !slices.ContainsFunc(misfits, says) &&
		(says(undecided) || says("failed to get version") || says("cannot get the version"))
}

// LostLog reports whether it ended because its log lacks what the others have seen there: it
// is gone, or an old copy.
func (e *ExitError) LostLog() bool { return strings.Contains(lastRun(e.Output), "tocommit(") }

// Is makes an ended process count as not live.
func (e *ExitError) Is(target error) bool { return target == reason.ErrNotLive }

// lastRun is the output of the last run in a log that may hold several.
func lastRun(output string) string {
	for _, begins := range []string{`"msg":"Running: "`, "etcdmain: etcd Version: "} { // since 3.5, and before
		if i := strings.LastIndex(output, begins); i >= 0 {
			return output[strings.LastIndex(output[:i], "\n")+1:]
		}
	}
	return output
}
