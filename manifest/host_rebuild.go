package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
	"github.com/etcdjoin/etcdjoin/manifest/internal/datadir"
	"github.com/etcdjoin/etcdjoin/manifest/internal/portcheck"
	"github.com/etcdjoin/etcdjoin/manifest/internal/wal"
	"github.com/etcdjoin/etcdjoin/member"
)

var _ hostfile.Restorable = (*hostFile)(nil)

// Installation implements [hostfile.Restorable].
func (h *hostFile) Installation(ctx context.Context, m cluster.Member) (hostfile.Installation, error) {
	now, _ := h.currentSettings() // a new host has no file yet
	if err := now.checkIdentity(h.path, m); err != nil {
		return hostfile.Installation{}, err
	}
	if err := h.checkAlone(ctx, m, nil); err != nil {
		return hostfile.Installation{}, err
	}
	files, err := h.content.filesFor(ctx, callAlone(m))
	if err != nil {
		return hostfile.Installation{}, err
	}
	next, err := h.content.preview(files)
	if err != nil {
		return hostfile.Installation{}, err
	}
	if err := next.checkReplaceableData(); err != nil {
		return hostfile.Installation{}, err
	}
	// A program that replaces the data runs on the host itself, so it sees etcd's network.
	s := portcheck.Succession{Next: next.ports(), Running: now.ports(), Held: now.ports().Listeners(), Child: true}
	if locked(next.dataDir().database()) { // the server may use defaults that its file lacks
		s.Held = append(s.Held, s.Next.Listeners()...)
	}
	return next.installation(), errors.Join(hookCall{}.weigh(ctx, neededVoter, s.TryAddresses(ctx, m.PeerURLs))...)
}

// callAlone returns the call for the files of m as the only initial member.
func callAlone(m cluster.Member) hookCall { return hookCall{member: m, start: startAlone(m)} }

func startAlone(m cluster.Member) member.StartSpec {
	start := member.StartSpec{Name: m.Name, PeerURLs: m.PeerURLs, MemberID: m.ID}
	start.InitialCluster = onlySelf(start)
	return start
}

// checkIdentity refuses m if the file at path advertises another member. A file without a peer URL, or with
// etcd's default, suits any member.
func (h hostSettings) checkIdentity(path string, m cluster.Member) error {
	own := h.own()
	if len(own.PeerURLs) == 0 || peerurl.SameSet(own.PeerURLs, []string{"http://localhost:2380"}) {
		return nil
	}
	if peerurl.SameSet(own.PeerURLs, m.PeerURLs) && cmp.Or(h.spec.Name, m.Name) == m.Name {
		return nil
	}
	return reason.Advise(fmt.Errorf("this host's settings start the member %s %s, not %s %s", own.Name, strings.Join(own.PeerURLs, ","), m.Name, strings.Join(m.PeerURLs, ",")),
		"check that this is the right host; then correct the arguments, or "+path)
}

func (h hostSettings) checkReplaceableData() error {
	for _, dir := range []string{h.spec.DataDir, cmp.Or(h.spec.WALDir, h.spec.DataDir)} {
		if _, found := h.onHost(dir); !found {
			return reason.Advise(fmt.Errorf("etcd's directory %s has no path on this host", dir), "keep it in a hostPath volume")
		}
	}
	return datadir.Dir(h.dataDir()).CheckReplace()
}

func (h hostSettings) installation() hostfile.Installation {
	const defaultElectionTimeout = 1000
	milliseconds, _ := strconv.Atoi(h.spec.get("election-timeout"))
	enablesV2, _ := strconv.ParseBool(h.spec.get("enable-v2"))
	uid, gid := h.owner()
	return hostfile.Installation{
		ClientURLs:      h.spec.AdvertiseClientURLs,
		LocalClientURLs: dialledLocally(h.spec.ListenClientURLs, "http://localhost:2379"),
		LocalPeerURLs:   dialledLocally(h.spec.ListenPeerURLs, "http://localhost:2380"),
		ServesV2:        enablesV2,
		ElectionTimeout: time.Duration(cmp.Or(milliseconds, defaultElectionTimeout)) * time.Millisecond,
		UID:             uid,
		GID:             gid,
	}
}

// dialledLocally returns the TCP listeners as this host dials them, or etcd's default for an unset list.
func dialledLocally(listeners []string, byDefault string) (urls []string) {
	if len(listeners) == 0 {
		return []string{byDefault}
	}
	for _, listener := range listeners {
		if address.Host(listener) != "" {
			urls = append(urls, localURL([]string{listener}))
		}
	}
	return urls
}

// owner returns the user and group of the server; -1 for an ID that is unset, or that only the supervisor knows.
func (h hostSettings) owner() (uid, gid int) {
	uid, gid, err := h.view().account().owner()
	if err != nil {
		return -1, -1
	}
	return uid, gid
}

// WriteSealed implements [hostfile.Restorable].
func (h *hostFile) WriteSealed(ctx context.Context, m cluster.Member) error {
	files, err := h.content.filesFor(ctx, callAlone(m))
	if err != nil {
		return err
	}
	return h.whileCurrentLocked(ctx, func() error {
		if err := h.keepCopies(); err != nil {
			return err
		}
		files[0].path = h.current()
		return h.supervisor.write(ctx, files)
	})
}

// ReadDatabase implements [hostfile.Restorable].
func (*hostFile) ReadDatabase(path string) (hostfile.Database, error) { return datadir.Describe(path) }

// CommitIndex implements [hostfile.Restorable].
func (*hostFile) CommitIndex(ctx context.Context, dir string) (uint64, error) {
	log, err := wal.Summarize(ctx, dir)
	return log.Commit, err
}
