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
	0: "it ended by itself, as one does whose member was removed",
	1: "it refused to start: initial cluster, URLs, version or a stale peer; or its member was removed",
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
	text := fmt.Sprintf("the server process ended with code %d", e.Code)
	if m := exitMeanings[e.Code]; m != "" {
		text += " (" + m + ")"
	}
	if out := lastWords(e.Output); out != "" {
		text += ": " + shortenCause(out)
	}
	return text
}

// exitAdvice is what to do about what etcd says last.
var exitAdvice = []struct{ words, hint string }{
	{"incompatible with current running cluster", "start the same minor version as the cluster, or one above it, and tell it in Config.ServerVersion"},
	{"detected disallowed v2 WAL", v2Leftovers},
	{"non-metadata legacy v2 request", v2Leftovers},
	{"disallowed custom content in v2store", v2Leftovers},
	{"unmarshal should never fail", "this release cannot read log entries of etcd 3.5: start the member with 3.6, or with 3.7.4 or a later 3.7"},
	{"invalid downgrade", "the data is from a newer minor release: start the member with that release"},
	{unequal, "the member list changed while it started, or the member that it asked was behind: Join again"},
	{"couldn't find local name", "the server was started with another initial cluster or name than StartSpec has: use both as they are"},
	{"has already been bootstrapped", "the server was started with initial-cluster-state new, or beside old data: StartSpec is for \"existing\" and an empty directory"},
	{"no space left on device", "make space on the joining host"},
	{"address already in use", "another process has its port: stop that, or give it another"},
	{"flag provided but not defined", "the server is of another version than its flags are for: render them for that one"},
	{"permission denied", "let the server's user write its data directory and read its files"},
	{wasRemoved, "by all signs its member was removed: give endpoints of the others, who can tell; its data must be moved aside to join as a new one, which Config.Rejoin does"},
	{`/members\": EOF`, "a member ended its connection: where they speak TLS, check the host names and addresses in its peer certificate; else Join again"},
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
	{"tls: expired certificate", "its peer certificate has run out, or is not valid yet: check its dates, and the clocks of both hosts"},
	{"unknown certificate authority", "the members do not know the CA of its peer certificate: give it one of theirs"},
	{"tls: bad certificate", "the members refuse its peer certificate: check the host names and addresses in it, and that it is for servers and clients"},
	{"tls:", "check the certificates that the server was started with"},
	{"x509:", "check the certificates that the server was started with"},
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
		return "the cluster has just been founded and has not decided on its version: Join again in a few seconds"
	case e.untold():
		return "no member told it the cluster's version: see that the joining host can ask their peer URLs for /version, and Join again"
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
