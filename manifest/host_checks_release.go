package manifest

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/datadir"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// versionWithin limits one run of etcd --version.
const versionWithin = 10 * time.Second

// checkSpares34 returns an error if the start would crash the cluster's servers of 3.4. It runs in the
// Start hook and not before the add, because a wrapper of that hook may install the program.
func (h *hostFile) checkSpares34(ctx context.Context, c hookCall) error {
	if len(c.start.Members) < 2 || c.start.ServerVersion.Minor() != 4 {
		return nil
	}
	if _, keeps := h.keptSettings(ctx, c); keeps {
		if _, differs := h.KeptRelease(ctx, c.member); differs {
			return nil // the join has checked the release in the files
		}
	}
	return h.checkBeside(ctx, c.start.ServerVersion)
}

// checkLaterStart returns the error with which checkSpares34 would refuse a start that the cluster depends on.
func (h *hostFile) checkLaterStart(ctx context.Context, c hookCall) error {
	return h.checkBeside(ctx, version.Lowest(cluster.Snapshot{Members: c.Voters.All}.ServerVersions()...))
}

// checkDeclared returns an error if a Restart would change to a minor release that the Spec does not declare, and
// that is therefore unchecked. It accepts the running release, because a wrapper of the Start hook may replace it.
func (h *hostFile) checkDeclared(ctx context.Context, c hookCall) error {
	running := c.runningRelease()
	if running.IsZero() {
		return nil
	}
	installed := h.supervisor.release(ctx)
	if installed.IsZero() || installed.SameMinor(running) || installed.SameMinor(h.original.Version) {
		return nil
	}
	err := fmt.Errorf("etcd %s is installed, but Spec.Version declares %s", installed, h.original.Version)
	return reason.Advise(reason.Within(member.ErrSkew, err), "install the intended release, and declare it")
}

// checkSparesVoters returns an error if a Restart would start 3.6 or later on a database of 3.5 that records a live voter
// as removed. An upgrade from 3.4 can leave such records. 3.5 ignores them, but a later release makes that voter exit.
func (h *hostFile) checkSparesVoters(ctx context.Context, c hookCall) error {
	if c.start.ServerVersion.Minor() != 5 {
		return nil
	}
	var recorded []cluster.Member
	for _, v := range c.RemainingVoters {
		if datadir.Dir(h.data).RecordsAsRemoved(v.ID) {
			recorded = append(recorded, v.Member)
		}
	}
	if len(recorded) == 0 || h.releaseToStart(ctx).Minor() < 6 {
		return nil
	}
	err := fmt.Errorf("its database wrongly records %s as removed, so etcd 3.6 or later would make that server exit", reason.Join(recorded, " and "))
	return reason.Advise(err, `install etcd 3.5 again on all hosts, and give each such voter a new ID: see "Live voters are logged as zombies" in docs/reference/hazards.md`)
}

// releaseToStart returns the installed release, or otherwise the declared one; zero if both are unknown.
func (h *hostFile) releaseToStart(ctx context.Context) version.Version {
	release := h.supervisor.release(ctx)
	if h.rendered != nil && release.IsZero() {
		return h.original.Version // unchecked so far if the caller runs this hook with the result of Add
	}
	return release
}

// checkBeside returns an error if oldest, the release of the oldest server, is 3.4, and this host's release crashes it.
func (h *hostFile) checkBeside(ctx context.Context, oldest version.Version) error {
	if oldest.Minor() != 4 {
		return nil
	}
	release := h.releaseToStart(ctx)
	if release.Minor() < 6 {
		return nil
	}
	err := fmt.Errorf("this host would start etcd %s, which makes every server of 3.4 panic", release)
	return reason.Advise(reason.Within(member.ErrSkew, err), "install etcd 3.4 or 3.5")
}

// withReleaseOf returns s with the release of p, unless s declares one. MayAdd reports a release that stays unknown.
func (s Spec) withReleaseOf(p *Process) Spec {
	if s.Version.IsZero() {
		s.Version = releaseOf(context.Background(), p)
	}
	return s
}

// releaseOf returns the output of etcd --version; zero if that is uncertain.
func releaseOf(ctx context.Context, p *Process) version.Version {
	if mayWrapEtcd(p.Program) { // a wrapper may ignore --version and start a server
		return version.Version{}
	}
	ctx, cancel := context.WithTimeout(ctx, versionWithin)
	defer cancel()
	installed, _ := p.Version(ctx) // the start reports a program that cannot run
	return installed
}

// mayWrapEtcd reports whether program is a script, or has another name than etcd.
func mayWrapEtcd(program string) bool {
	return filepath.Base(program) != "etcd" || isScript(program)
}

// isScript is false if program is missing or unreadable.
func isScript(program string) bool {
	path, _ := exec.LookPath(program) // a missing program cannot be opened
	start, _ := atomicfile.Read(path, 2)
	return string(start) == "#!"
}
