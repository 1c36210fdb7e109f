package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"runtime"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hook"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// A dataHost is this host, for a subcommand that stops etcd and moves its data itself.
type dataHost struct {
	*app
	self          cluster.Member // NAME and PEER-URL
	hooks         member.Config
	file          hostfile.Restorable
	paths         layout
	flushWarnings func() // prints the new warnings of the hooks

	// readInstallation sets these fields.
	clientTLS *tls.Config
	server    hostfile.Installation
}

// openHost reads the host's files for the arguments NAME and PEER-URL. The hooks need the returned context.
func (a *app) openHost(ctx context.Context, args []string) (*dataHost, context.Context, error) {
	if !canRebuild {
		return nil, nil, usagef("cannot check on %s whether etcd uses its data. Next: follow the runbook's steps by hand", runtime.GOOS)
	}
	if !a.managesServer() {
		return nil, nil, usagef("the command must stop and start etcd. Next: pass %s", startFlags)
	}
	self, err := parseMember(args[0], args[1])
	if err != nil {
		return nil, nil, usagef("%w. Next: correct NAME and PEER-URL", err)
	}
	hooks, err := a.host.hooks(ctx)
	if err != nil {
		return nil, nil, cmp.Or(ctx.Err(), usagef("%w", err))
	}
	dir, knowsDir := hooks.DataDir.(manifest.DataDir)
	file, knowsFile := hooks.HostFile.(hostfile.Restorable)
	if !knowsDir || !knowsFile {
		return nil, nil, errors.New("the path of etcd's data on this host is unknown. Next: set data-dir and wal-dir to plain paths of the host")
	}
	hooks.MetricsURL = hostfile.MetricsURL(hooks.HostFile, hooks.MetricsURL, self.PeerURLs)
	warned := map[string]bool{}
	ctx, flush := hook.WithWarnings(ctx, func(text string) {
		if !warned[text] {
			warned[text] = true
			a.out.note(member.Warned, reason.Shown(text))
		}
	})
	return &dataHost{app: a, self: self, hooks: hooks, file: file, paths: layout{dir}, flushWarnings: flush}, ctx, nil
}

// readInstallation reads how to reach this host's server, and compares its settings with the arguments.
func (h *dataHost) readInstallation(ctx context.Context) (err error) {
	h.clientTLS, err = loadTLS(h.dialled.ClientTLS)
	if err != nil {
		return usagef("%w", err)
	}
	if err := h.paths.checkLockReadable(); err != nil {
		return err
	}
	defer h.flushWarnings()
	h.server, err = h.file.Installation(ctx, h.self)
	return err
}

func parseMember(name, peerURLs string) (cluster.Member, error) {
	urls, err := peerurl.ParseList(peerURLs)
	if err != nil {
		return cluster.Member{}, err
	}
	m := cluster.Member{Name: name, PeerURLs: peerurl.Strings(urls)}
	_, err = manifest.BuildInitialCluster(manifest.InitialMember{Name: m.Name, PeerURLs: m.PeerURLs}, nil)
	return m, err
}

const (
	nothingChanged = "Nothing was changed"
	defaultAdvice  = "correct the cause, and run the same command again"
)

// cutAdvice splits a message at its last "Next:". advice is "" if the message has none.
func cutAdvice(text string) (problem, advice string) {
	const separator = ". Next: "
	if i := strings.LastIndex(text, separator); i >= 0 {
		return text[:i], text[i+len(separator):]
	}
	return text, ""
}

// withState inserts the state of the host between the problem and the advice of err.
func withState(err error, state string) error {
	problem, advice := cutAdvice(err.Error())
	return reason.WithText(err, fmt.Sprintf("%s. %s. Next: %s", problem, state, cmp.Or(advice, defaultAdvice)))
}

// unfinishedRebuild is the error of other subcommands while the marker of a rebuild exists.
type unfinishedRebuild struct{ marker string }

func (e unfinishedRebuild) Error() string {
	return "a rebuild of this host is unfinished, as " + e.marker + " shows"
}

func (unfinishedRebuild) Advice() string { return "wait for etcdjoin rebuild, or run it again" }

func checkNoRebuild(data member.DataDir) error {
	if dir, known := data.(manifest.DataDir); known && exists(layout{dir}.marker()) {
		return exitError{unfinishedRebuild{layout{dir}.marker()}, exitRetry}
	}
	return nil
}

// excludingRebuild fails during a rebuild. The returned Start hook checks again, because a rebuild can
// begin while a join waits for the quorum.
func excludingRebuild(c member.Config) (member.Config, error) {
	if err := checkNoRebuild(c.DataDir); err != nil {
		return c, fmt.Errorf("%w. %s. Next: %s", err, nothingChanged, unfinishedRebuild{}.Advice())
	}
	if start := c.Start; start != nil {
		c.Start = func(ctx context.Context, s member.StartSpec) error {
			if err := checkNoRebuild(c.DataDir); err != nil {
				return err
			}
			return start(ctx, s)
		}
	}
	return c, nil
}
