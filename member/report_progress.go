package member

import (
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// usualStart is how long a healthy server may need until it serves its first read.
const usualStart = 10 * time.Second

// hasKnownCause reports whether the failed requests to the server have a hint of their own.
func hasKnownCause(p cluster.Progress) bool {
	return carry.Get(p).LoopbackName || classify.Advice(p.ReadError) != ""
}

// progressText describes p for an event. During a normal start it omits the failed requests, because a server
// opens its ports one after another.
func progressText(p cluster.Progress) string {
	usualRead := carry.Get(p).Read == carry.NoURL || classify.UsualAtStart(p.ReadError)
	hasFault := p.Failed > 0 || p.Restarts > 0 || hasKnownCause(p) || !usualRead || !classify.UsualAtStart(p.PortError)
	if p.Phase == cluster.ClientPortUnreachable && p.Still < usualStart && !hasFault { // see decide.PortDelay
		return "etcd has caught up; waiting for its client port"
	}
	if p.Elapsed >= usualStart || !p.ReadAt.IsZero() || hasFault {
		return p.String()
	}
	switch p.Phase {
	case cluster.NotStarted, cluster.Unreachable, cluster.UnreachableFromHere:
		return "waiting for etcd's first response"
	case cluster.Responding, cluster.PeerPortUnreachable:
		return "etcd is running; waiting for its first read"
	}
	return p.String()
}

// unseenExitNote points to etcd's log if the started server does not respond, and no hook would report its exit;
// otherwise it returns "". It is no warning, because an image pull or a long replay of the log has the same signs.
func (s *scope) unseenExitNote(p cluster.Progress) string {
	missing := oneOf(p.Phase, cluster.NotStarted, cluster.Unreachable) && p.Still >= usualStart
	if !missing || !s.exitIsUnseen() {
		return ""
	}
	return "; if it has exited, etcd's log has the cause, and Config.Exited would report it"
}
