package hostfile

import (
	"context"
	"sync/atomic"

	"github.com/etcdjoin/etcdjoin/version"
)

// Previous holds a voter's files from before the stop of a Restart. It exists only in the memory of that call, because
// a later call cannot know what the voter has done since. The hooks use these files if [Call.Previous] is set.
type Previous interface {
	// Compare describes a return from the current files. The result is nil if there is nothing to take back.
	// An error says why the voter must not return.
	Compare(context.Context) (*Return, error)
	// InPlace reports whether the host has these files now.
	InPlace() bool
	// Close releases the disk space that the files have kept for a return. It may be called repeatedly.
	Close()
}

// WithUnwrittenReport returns a context for the Start hook of a Restart. unwritten returns the argument of
// [ReportUnwritten]; nil if that hook has not called it.
func WithUnwrittenReport(ctx context.Context) (_ context.Context, unwritten func() Previous) {
	reported := new(atomic.Pointer[Previous]) // a hook can outlast its call
	return With(ctx, func(c *StartCall) { c.unwritten = reported }), func() Previous {
		if files := reported.Load(); files != nil {
			return *files
		}
		return nil
	}
}

// ReportUnwritten records that a ready-made Start hook has failed to write, and so has changed no file and started no server.
// It does nothing unless ctx comes from [WithUnwrittenReport].
func ReportUnwritten(ctx context.Context, unchanged Previous) {
	if reported := Of[StartCall](ctx).unwritten; reported != nil {
		reported.Store(&unchanged)
	}
}

// A Return describes the change from the files with which etcd has failed to the previous ones.
type Return struct {
	Settings     []string        // the names of the settings that change; nil if the new files were never written
	Admitting    []string        // those of them with which etcd admits further clients
	MetricsURL   string          // the local metrics URL in the previous files; "" if there is none
	OtherProgram bool            // the previous files name another program or image
	Release      version.Version // the release of that program or image; zero if it is unknown
}
