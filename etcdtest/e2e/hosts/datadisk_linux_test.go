package hosts_test

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// In these tests, a bind mount of dataDisk stands for a separate disk.
const dataDisk = "/var/disk"

// hiddenDataWarning is a part of the warning that etcd does not run on the data that the host shows.
const hiddenDataWarning = "no process has locked"

// slowAttachment delays a mount that requires it, like a cloud volume.
const slowAttachment = `[Unit]
DefaultDependencies=no
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sleep 15
`

func (h *host) copyDataToDisk() { h.run("cp -a " + dataDir + " " + dataDisk) }
func (h *host) mountDataDisk()  { h.run("mount --bind " + dataDisk + " " + dataDir) }

func (h *host) listDataDiskInFstab(mountOptions string) {
	h.run("echo " + dataDisk + " " + dataDir + " none bind," + mountOptions + " >>/etc/fstab")
}

// moveDataToLateDisk leaves the original data of a stopped etcd below the mount point.
func (h *host) moveDataToLateDisk() {
	h.copyDataToDisk()
	h.mountDataDisk()
	h.write("/etc/systemd/system/attach.service", slowAttachment)
	h.listDataDiskInFstab("nofail,x-systemd.requires=attach.service")
}

// joinAsOnlyMember repeats the join of a founder.
func (h *host) joinAsOnlyMember() result {
	return h.install("join", options{Endpoints: []string{h.clientURL()}})
}

// If etcd starts before the mount, it serves the old copy below the mount point.
func TestSystemdExampleKeepsWritesIfDataDiskIsLate(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		h := s.exampleHost()
		h.run("etcd-boot found; systemctl -q enable --now etcd-boot")
		h.put("before the move")

		h.run("systemctl stop etcd")
		h.moveDataToLateDisk()
		h.run("systemctl start etcd")
		h.put("after the move")

		h.powerCut()
		h.powerOn()
		h.awaitBootCall()
		require.ElementsMatch(t, []string{"before the move", "after the move"}, h.keys())
	})
}

func TestStaticPodKeepsWritesIfKubeletWaitsForLateDataDisk(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		h := s.founder()
		h.write("/etc/systemd/system/kubelet.service.d/mounts.conf", "[Unit]\nRequiresMountsFor="+dataDir+"\n")
		h.put("before the move")

		h.run("mv " + podFile + " " + stoppedPodFile)
		h.await("! pidof etcd")
		h.moveDataToLateDisk()
		h.joinAsOnlyMember().succeeds()
		h.put("after the move")

		h.powerCut()
		h.powerOn()
		require.ElementsMatch(t, []string{"before the move", "after the move"}, h.keys())
	})
}

// No drop-in lets etcd wait for the disk, and the old data was left below the mount point.
func TestVoterKeepsWritesIfDataDiskOverOldCopyIsLate(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		h := s.founder()
		h.put("before the move")
		h.run("systemctl stop etcd || mv " + podFile + " " + stoppedPodFile)
		h.await("! pidof etcd")
		h.moveDataToLateDisk()
		h.joinAsOnlyMember().succeeds("warning.*the old data below the mount at " + dataDir + " was archived")
		h.put("after the move")

		h.powerCut()
		h.powerOn()
		h.await("mountpoint " + dataDir)
		h.joinAsOnlyMember().succeeds()
		require.ElementsMatch(t, []string{"before the move", "after the move"}, h.keys())
	})
}

// The data was moved by hand, so no call has archived the old copy.
func TestJoinFailsIfVoterRunsOnOldCopyWithoutItsDisk(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		h := s.founder()
		h.run("systemctl stop etcd")
		h.moveDataToLateDisk()
		h.write("/etc/systemd/system/attach.service", strings.Replace(slowAttachment, "sleep 15", "false", 1))

		h.powerCut()
		h.powerOn()
		h.joinAsOnlyMember().fails("error Hook: .*runs without the disk that /etc/fstab mounts at " + dataDir)
	})
}

// Otherwise etcd-boot.service would later mount the empty disk over the founder's data.
func TestSystemdExampleMountsDataDiskBeforeItCreatesCluster(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		h := s.exampleHost()
		h.listDataDiskInFstab("nofail,x-systemd.requires=attach.service")
		h.run("mkdir -p " + dataDisk + " " + dataDir)
		h.write("/etc/systemd/system/attach.service", strings.Replace(slowAttachment, "sleep 15", "test -e /run/attached", 1))
		h.run("systemctl daemon-reload")
		h.run("systemd-run -q --unit founding etcd-boot found")
		h.await("journalctl -u founding | grep 'a unit that it requires has failed'")
		h.run("systemctl daemon-reload") // gives the unit the state of a service that has just exited with code 0
		h.await("journalctl -u founding | grep 'systemd did not start etcd, because a mount'")

		h.run("touch /run/attached")
		h.run("etcd-boot found")
		h.run("test -d " + dataDisk + "/member/wal")
	})
}

// hideDebiansData mounts an empty disk over the cluster that Debian's package has created.
func (h *host) hideDebiansData() {
	h.run("systemctl stop etcd; install -d -o etcd -g etcd " + dataDisk)
	h.mountDataDisk()
}

// If etcd starts before the mount, it serves the package's cluster at the member's URLs.
func TestBootUnitOfCommandKeepsWritesIfDataDiskOverDebiansDataIsLate(t *testing.T) {
	readme, err := os.ReadFile(repository + "/examples/etcdjoin/README.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(readme), "## Joining at every boot")
	section, _, _ = strings.Cut(section, "\n## ")
	require.Contains(t, section, "hosts.md#a-separate-data-disk", "this test takes those steps")

	onSite(t, systemd, func(s *site) {
		a, b := s.debianHost(), s.debianHost()
		a.etcdjoin(a, "init $SELF --unit etcd --rejoin").succeeds()
		b.hideDebiansData()
		b.write("/etc/systemd/system/attach.service", slowAttachment)
		b.listDataDiskInFstab("nofail,x-systemd.requires=attach.service")
		b.write(unitFile+".d/mounts.conf", s.procedureIn("docs/hosts.md", "wait-for-disk")+"\n")
		b.run("systemctl daemon-reload")
		b.enableBootUnitOfCommand("").succeeds()

		b.cyclePower()
		b.await("etcdctl put " + keyPrefix + "late value")
		b.awaitBootCall()
		s.requireWrites([]string{"late"}, a, b)
	})
}

// moveDebiansData follows "Change a name or a data directory" in docs/procedures/changes.md. The script move puts the data on
// dataDisk, and mounts that disk at dir. At the next boot, the disk is late.
func (h *host) moveDebiansData(via *host, dir, move string) {
	h.t.Helper()
	h.await(h.commandLine(via, "status") + " | grep 'voters: 3, tolerated failures: 1'")
	h.run("systemctl -q disable --now etcd-boot")
	h.run("systemctl stop etcd")
	h.run(move)

	h.write("/etc/systemd/system/attach.service", slowAttachment)
	h.run("echo " + dataDisk + " " + dir + " none bind,nofail,x-systemd.requires=attach.service >>/etc/fstab")
	dropIn := strings.Replace(h.site.procedureIn("docs/hosts.md", "wait-for-disk"), dataDir, dir, 1) + "\n"
	h.write(unitFile+".d/mounts.conf", dropIn)
	h.write("/etc/systemd/system/etcd-boot.service.d/mounts.conf", dropIn)
	h.run("systemctl daemon-reload")

	h.etcdjoin(via, joinByUnit).succeeds()
	h.run("systemctl -q enable --now etcd-boot")
}

func TestMoveToLateDiskKeepsVotersAndWritesAfterPowerCutWithRejoinAtBoot(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		const newDir = "/var/new"
		a := s.debianHost()
		a.etcdjoin(a, "init $SELF --unit etcd --rejoin").succeeds()
		b, c := s.debianVoter(a), s.debianVoter(a)
		for _, h := range s.hosts {
			h.enableBootUnitOfCommand("").succeeds()
		}
		ids, stopWrites := s.memberIDs(), s.startWrites(a, b, c)

		const copyAndEmpty = "cp -a " + dataDir + " " + dataDisk + "; rm -r " + dataDir + "/*; "
		b.moveDebiansData(a, dataDir, copyAndEmpty+"mount --bind "+dataDisk+" "+dataDir)
		c.moveDebiansData(a, newDir, copyAndEmpty+"mount --mkdir --bind "+dataDisk+" "+newDir+
			"; echo ETCD_DATA_DIR="+newDir+"/default >>"+debianFile)
		c.put("after the move")

		s.cyclePower()
		for _, h := range s.hosts {
			h.awaitBootCall()
		}
		s.requireWrites(append(stopWrites(), "after the move"), a, b, c)
		require.Equal(t, ids, s.memberIDs())
		for _, h := range []*host{b, c} {
			h.run("find -L /proc/$(pidof etcd)/fd -maxdepth 1 -samefile " + dataDisk + "/default/member/snap/db | grep .")
			require.NoDirExists(t, h.disk(debianData), "etcd must not start without its disk")
		}
	})
}

// etcd runs on the package's cluster, and the disk is then mounted, so the path holds the voter's data. The test
// undoes the archiving of that cluster, which a program without root omits.
func TestHintsAfterLateMountKeepDataOfVoter(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b := s.debianHost(), s.debianHost()
		a.etcdjoin(a, "init $SELF --unit etcd --rejoin").succeeds()
		c := s.debianVoter(a)
		b.hideDebiansData()
		b.etcdjoin(a, joinByUnit).succeeds()
		const startWithoutDisk = "systemctl stop etcd; umount " + dataDir + "; mv " + debianData + "/member-archived-* " + debianData + "/member; systemctl start etcd"
		mountLate := func() {
			b.run(startWithoutDisk)
			b.mountDataDisk()
		}

		mountLate()
		require.NotContains(t, b.joinWithOwnEndpoint(a).fails("also stop it"), "move its data")
		b.run("systemctl stop etcd")
		b.etcdjoin(a, joinByUnit).succeeds()

		mountLate()
		b.etcdjoin(a, joinByUnit).fails("mount that disk and restart it")
		b.run("systemctl restart etcd")
		b.etcdjoin(a, joinByUnit).succeeds()

		// Without the disk, the package's data looks like that of a new host. Rejoin would replace the intact voter.
		id := b.memberID()
		b.run(startWithoutDisk)
		b.etcdjoin(a, joinByUnit).fails("Next: if this host's data disk is not mounted, mount it and restart etcd; otherwise .*--rejoin")
		b.mountDataDisk()
		b.run("systemctl restart etcd")
		b.etcdjoin(a, joinByUnit).succeeds()
		require.Equal(t, id, b.memberID())
		s.requireCluster(a, b, c)
	})
}

func TestJoinFailsIfDiskIsMountedOverDataOfRunningMember(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		h := s.founder()
		h.put("key")
		require.NotContains(t, h.joinAsOnlyMember().succeeds(), "warning")

		// A snapshot makes etcd commit its batch. Otherwise the copy may lack the write, and Restart reports that instead.
		snapshot, err := h.client().Snapshot(t.Context())
		require.NoError(t, err)
		_, err = io.Copy(io.Discard, snapshot)
		require.NoError(t, errors.Join(err, snapshot.Close()))
		h.copyDataToDisk()
		h.mountDataDisk()
		h.joinAsOnlyMember().fails("error Hook: .*runs on a copy of its data that the mount at " + dataDir + " hides")

		o := options{Endpoints: []string{h.clientURL()}, NoMargin: true, CancelAt: "outdated copy"}
		h.install("restart", o).fails("outdated copy", "etcd was not restarted")
	})
}

// The data has moved back to the root disk. RequiresMountsFor in the rendered unit would mount the old copy.
func TestRenderedUnitLeavesRetiredDiskUnmounted(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		h := s.founder()
		h.put("before the move")
		h.copyDataToDisk()
		h.listDataDiskInFstab("noauto")
		h.put("after the move")

		h.powerCut()
		h.powerOn()
		h.joinAsOnlyMember().succeeds()
		require.ElementsMatch(t, []string{"before the move", "after the move"}, h.keys())
	})
}
