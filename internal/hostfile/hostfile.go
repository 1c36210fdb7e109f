// Package hostfile connects an operation to the file that starts etcd on this host. Package
// manifest implements it, and package member uses it.
//
// A file is sealed if its initial cluster names only the member and its state is "existing". etcd
// restarts from a sealed file on its data, and exits if that data is lost. From any other file it
// would start empty under its old ID, and could help to elect a leader that lacks acknowledged writes.
package hostfile

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// File is the configuration that a ready-made Start hook writes. Its methods do not wait for the server.
type File interface {
	// Check returns an error if the server of m could not be started. It changes nothing. The ID
	// of m is 0 for a new member.
	Check(ctx context.Context, m cluster.Member) error
	// Name returns the member's name in the file; "" if there is none.
	Name() string
	// Starts reports whether the file starts the member with these peer URLs.
	Starts(peerURLs []string) bool
	// Seal seals the file of m, or begins the restart that this needs. An error says why the file
	// remains unsealed.
	Seal(ctx context.Context, m cluster.Member, server Server) error
	// Restarting reports whether a restart is unfinished, even one of another process.
	Restarting() bool
	// Advance continues that restart. An error says why it was abandoned.
	Advance(ctx context.Context) error
	// Restore ends that restart at once, and lets the supervisor run the server.
	Restore(ctx context.Context) error
}

// Labelled is a [File] that records the ID of its member.
type Labelled interface {
	// WrittenFor returns the member ID in the file; 0 if there is none.
	WrittenFor() cluster.ID
}

// ErrNeedsRestart is returned by [File.Seal] for the pod of a server that must keep running.
var ErrNeedsRestart = errors.New("that would restart the pod")

// Unsealed returns the warning for a file that remains unsealed because of err.
func Unsealed(err error) error {
	return reason.Advise(fmt.Errorf("%w. If its data is lost, etcd restarts empty and can lose acknowledged writes", err),
		"when etcd may restart, set initial-cluster to only this member and its state to existing; "+
			"change a pod only after its kubelet has reached the API server")
}

// Server says what sealing may do to the member's server.
type Server int

// The states of a server.
const (
	MayBeDown   Server = iota // it has not responded; it must keep running if it runs
	KeepRunning               // it responds and must keep running
	MayRestart                // it responds and may be restarted
	BeforeStart               // it has not responded, and the Start hook is called next
)

// Slot receives the file of a Start hook. The context carries it, so that it also works for a
// program that has copied or wrapped the hook. The zero value is empty.
type Slot struct{ file atomic.Pointer[File] }

type slotKey struct{}

// In returns the context for a Start hook.
func (s *Slot) In(ctx context.Context) context.Context { return context.WithValue(ctx, slotKey{}, s) }

// Or returns the file that was offered last, or fallback if there is none.
func (s *Slot) Or(fallback File) File {
	if file := s.file.Load(); file != nil {
		return *file
	}
	return fallback
}

// Offer passes the file of a Start hook to the operation that called the hook.
func Offer(ctx context.Context, file File) {
	if s, ok := ctx.Value(slotKey{}).(*Slot); ok {
		s.file.Store(&file)
	}
}

type joinKey struct{}

// WithJoin returns the context in which a join calls the Start hook. A join seals the file itself, or warns.
func WithJoin(ctx context.Context) context.Context { return context.WithValue(ctx, joinKey{}, true) }

// InJoin reports whether ctx comes from [WithJoin].
func InJoin(ctx context.Context) bool { return ctx.Value(joinKey{}) != nil }

type dbSizeKey struct{}

// WithDBSize returns a context in which [File.Check] compares the quota with this database size.
func WithDBSize(ctx context.Context, bytes int64) context.Context {
	return context.WithValue(ctx, dbSizeKey{}, bytes)
}

// DBSize returns the size from [WithDBSize]; 0 if it is unknown.
func DBSize(ctx context.Context) int64 {
	bytes, _ := ctx.Value(dbSizeKey{}).(int64)
	return bytes
}

type runningVoterKey struct{}

// WithRunningVoter returns a context in which [File.Check] precedes the removal of the running voter m.
// A failed start would then cost a voter, so the check also tries the new server's addresses.
func WithRunningVoter(ctx context.Context, m cluster.Seen) context.Context {
	return context.WithValue(ctx, runningVoterKey{}, m)
}

// RunningVoter returns the member from [WithRunningVoter].
func RunningVoter(ctx context.Context) (m cluster.Seen, found bool) {
	m, found = ctx.Value(runningVoterKey{}).(cluster.Seen)
	return m, found
}

type unwrappedKey struct{}

// WithUnwrappedStart returns a context for a program that calls the ready-made Start hook directly, so
// none of its code writes TLS files between [File.Check] and the start.
func WithUnwrappedStart(ctx context.Context) context.Context {
	return context.WithValue(ctx, unwrappedKey{}, true)
}

// UnwrappedStart reports whether ctx comes from [WithUnwrappedStart].
func UnwrappedStart(ctx context.Context) bool { return ctx.Value(unwrappedKey{}) != nil }

type sealKey struct{}

// WithSealOfStoppedPod returns a context in which the Start hook first seals a pod that its stop hook has hidden.
func WithSealOfStoppedPod(ctx context.Context) context.Context {
	return context.WithValue(ctx, sealKey{}, true)
}

// SealsStoppedPod reports whether ctx comes from [WithSealOfStoppedPod].
func SealsStoppedPod(ctx context.Context) bool { return ctx.Value(sealKey{}) != nil }
