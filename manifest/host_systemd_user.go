package manifest

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/access"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
)

// grantsRights lists the options with which etcd can read more files than those of its user.
var grantsRights = strings.Fields("AmbientCapabilities DynamicUser PAMName")

// ownedDirs holds the options for directories that systemd gives to the unit's user at each start, and their parents.
var ownedDirs = map[string]string{"RuntimeDirectory": "/run", "StateDirectory": "/var/lib", "CacheDirectory": "/var/cache", "LogsDirectory": "/var/log"}

// checkReadsKeys finds a key that etcd's user certainly cannot read. This program often runs as root, so its own read shows nothing.
// It misses a key that the file's group can read, a data directory that the user cannot create, and the rights of a pod's user.
func (h *hostFile) checkReadsKeys(_ context.Context, c hookCall) (found error) {
	name := h.supervisor.launch(c.next).user
	uid, _, _ := Unit{User: name}.owner() // systemd may know a user that this program cannot look up
	for _, key := range c.next.keysInUse() {
		if path, visible := c.next.onHost(key); uid <= 0 || !visible || path != key {
			continue
		}
		if err := access.CheckRead(key, uid); err != nil {
			err = fmt.Errorf("etcd would exit, because its user %s cannot read the key %s: %w", name, key, err)
			found = finding.All(found, reason.Advise(err, "give that user access, for example with chown"))
		}
	}
	return finding.As(finding.Repairable, found)
}

// plainUser returns the unit's user; "" if etcd may get access to the keys in another way.
func (u *unitScan) plainUser(keys []string) string {
	if u.mayGrantRights() || slices.ContainsFunc(keys, u.mayChown) {
		return ""
	}
	return u.service.Value("User").Text
}

// mayGrantRights reports whether etcd may have capabilities, or run as another user than User=.
func (u *unitScan) mayGrantRights() bool {
	program, err := u.programOnHost()
	return err != nil || access.MayGainRights(program) || strings.ContainsAny(u.service.Command.Prefix, "+!") || u.hasOption(grantsRights)
}

// mayChown reports whether file may be in one of the unit's ownedDirs.
func (u *unitScan) mayChown(file string) bool {
	resolved := func(path string) string { return fspath.Real(u.root, path) }
	for option, parent := range ownedDirs {
		if len(u.service.Options(option)) > 0 && fspath.Below(resolved(file), resolved(parent)) {
			return true
		}
	}
	return false
}

// keysInUse returns the keys of the ports that have an https listener.
func (h hostSettings) keysInUse() (keys []string) {
	s := h.ports()
	if len(openport.Secure(slices.Concat(s.ListenClient, s.ListenClientHTTP))) > 0 {
		keys = append(keys, s.ClientTLS.KeyFile)
	}
	if len(openport.Secure(s.ListenPeer)) > 0 {
		keys = append(keys, s.PeerTLS.KeyFile)
	}
	return unique(filter(keys, func(key string) bool { return key != "" }))
}
