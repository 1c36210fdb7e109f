package hosts_test

import (
	"path"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// startFiles returns the content of the files from which the supervisor starts etcd.
func (h *host) startFiles() string {
	if h.site.needs == kubelet {
		return h.read(podFile)
	}
	return h.read(envFile) + h.read(unitFile)
}

func TestAllVotersServeWithPreviousFilesAfterBadSettingOnAllHosts(t *testing.T) {
	const returned = "runs with the previous settings again"
	underBoth(t, func(t *testing.T, s *site) {
		a, b, c := s.founder(), s.voter(), s.voter()
		stopWrites := s.startWrites(a, b, c)
		before := map[*host]string{a: a.startFiles(), b: b.startFiles(), c: c.startFiles()}

		s.logf("STAGE: etcd exits, on all hosts at once")
		for _, r := range s.rollOut(func(h *host) result {
			return h.restartWithoutStoring(func() { h.spec.Settings["log-outputs"] = dataDir + "/member" }, options{}) // a directory
		}) {
			r.fails("error Reverted: .*etcd exited.*" + returned + ` \(log-outputs\)`)
		}

		s.logf("STAGE: the supervisor cannot launch etcd")
		b.restartWithoutStoring(func() {
			if s.needs == kubelet {
				b.spec.Pod.Image = imageRepository + "/missing:" + etcdRelease
			} else {
				b.spec.Unit.Group = "missing"
			}
		}, options{StallTimeout: 40 * time.Second}).fails("error Reverted: .*" + returned + ` \(the (unit|pod's image)\)`)

		for h, files := range before {
			require.Equal(t, files, h.startFiles())
		}
		s.requireWrites(stopWrites(), a, b, c)
	})
}

func TestRestartOnFullDiskStartsUnchangedFiles(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b, c := s.founder(), s.voter(), s.voter()
		before, dir := c.startFiles(), path.Dir(envFile)
		c.run("cp -a " + dir + " /root/settings; mount -t tmpfs -o size=16m full " + dir + "; cp -a /root/settings/. " + dir)
		c.run("cat /dev/zero >" + dir + "/filler || true")
		stopWrites := s.startWrites(a, b, c)
		c.restartWithoutStoring(func() { c.spec.Settings["log-level"] = "warn" }, options{}).
			fails("error Reverted: .*no space left on device.*runs with the previous settings again")
		require.Equal(t, before, c.startFiles())
		s.requireWrites(stopWrites(), a, b, c)
	})
}
