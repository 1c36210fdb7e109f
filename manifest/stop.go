package manifest

import (
	"context"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/member"
)

// guardedKey marks the context of a stop hook that holds the lock of a file, so that a nested stop
// hook for the same file does not wait for that lock.
type guardedKey struct{ path string }

// guardStop returns stop, restricted to the member that [member.StopTarget] names: it does
// nothing if the file at path starts another member. The file is locked while stop runs, so
// the start hook of another member waits until stop returns, even in another process.
func guardStop(form Form, path string, stop func(context.Context) error) func(context.Context) error {
	if stop == nil {
		return nil
	}
	return func(ctx context.Context) error {
		target, ok := member.StopTarget(ctx)
		if !ok || ctx.Value(guardedKey{path}) != nil {
			return stop(ctx)
		}
		return whileLocked(ctx, path, func() error {
			if startsOtherMember(ctx, form, path, target.MemberID) {
				return nil
			}
			return stop(context.WithValue(ctx, guardedKey{path}, true))
		})
	}
}

// writtenFor matches the member ID that a start hook writes as a comment or an annotation.
var writtenFor = regexp.MustCompile(memberKey + `["']?:\s*["']?([0-9a-fA-F]+)`)

// startsOtherMember reports whether the file at path starts a member other than id. It is false if the
// file was written for id. Otherwise the member ID in the data directory decides, because etcd uses
// that ID.
func startsOtherMember(ctx context.Context, form Form, path string, id cluster.ID) bool {
	if info, err := atomicfile.Stat(path); err != nil || info == nil {
		return false
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return false
	}
	match := writtenFor.FindSubmatch(data)
	if match != nil && strings.EqualFold(string(match[1]), id.String()) {
		return false
	}
	if reading, err := Read(form, path, data); err == nil && reading.Spec.DataDir != "" {
		held, err := reading.Spec.dataDir().Inspect(context.WithoutCancel(ctx))
		if err == nil && held.Kind == cluster.DataMember {
			return held.MemberID != id
		}
	}
	return match != nil
}

// whileLocked calls f with the file at path locked against other start and stop hooks. If the
// file is missing or cannot be locked on this system, f runs without the lock.
func whileLocked(ctx context.Context, path string, f func() error) error {
	for {
		if unlock, ok := tryHookLock(path); ok {
			defer unlock()
			return f()
		}
		select {
		case <-ctx.Done():
			return &os.PathError{Op: "wait for another start or stop hook of", Path: path, Err: ctx.Err()}
		case <-time.After(20 * time.Millisecond):
		}
	}
}
