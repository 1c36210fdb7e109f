package hosts_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// Parts of unit files.
const (
	sleeps       = "[Service]\nExecStart=/bin/sleep infinity\n"
	oneshot      = "[Service]\nType=oneshot\nRemainAfterExit=yes\n"
	partOfEtcd   = "PartOf=etcd.service\n"
	wantedByEtcd = "[Install]\nWantedBy=etcd.service\n"
)

// enableUnit enables and starts a unit whose section [Unit] continues with text.
func (h *host) enableUnit(name, text string) {
	h.write("/opt/unit", "[Unit]\n"+text)
	h.run("mv /opt/unit '/etc/systemd/system/" + name + "'; systemctl -q enable --now '" + name + "'")
}

// startUnitAfterEtcd starts a unit whose section [Unit] continues with text.
func (h *host) startUnitAfterEtcd(name, text string) {
	h.write("/etc/systemd/system/"+name+".service", "[Unit]\nAfter=etcd.service\n"+text)
	h.run("systemctl daemon-reload; systemctl start " + name)
}

// keepsDependentUnits requires that the units with Requires= or PartOf= on etcd keep running on all hosts during f.
func (s *site) keepsDependentUnits(f func()) {
	const showPIDs = "systemctl is-active requires; systemctl show -P MainPID requires partof"
	before := map[*host]string{}
	for _, h := range s.hosts {
		h.startUnitAfterEtcd("requires", "Requires=etcd.service\n"+sleeps+"ExecStop=/bin/sleep 120\nTimeoutStopSec=300\n")
		h.startUnitAfterEtcd("partof", "PartOf=etcd.service\n"+sleeps)
		before[h] = h.run(showPIDs)
	}
	f()
	for _, h := range s.hosts {
		require.Equal(s.t, before[h], h.run(showPIDs))
		h.run("sed -i /ExecStop/d /etc/systemd/system/requires.service; systemctl daemon-reload; systemctl stop requires partof")
	}
}

func TestRestartAppliesSettingsBesideUnitsThatDependOnEtcd(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		h, quota := s.exampleHost(), 1_000_000_000
		h.run("etcd-boot found")
		apply := func(prefix string) {
			t.Helper()
			quota += 100_000_000
			h.configureExample("quota-backend-bytes", strconv.Itoa(quota))
			h.run(prefix + "etcd-boot apply --accept-outage")
			require.EqualValues(t, quota, h.metric("etcd_server_quota_backend_bytes"))
		}

		s.logf("STAGE: the caller's unit requires etcd, etcd requires a unit, two units are bound to etcd, and two are its parts")
		h.startUnitAfterEtcd("bound", "BindsTo=etcd.service\n"+sleeps)
		h.startUnitAfterEtcd("wanted", "BindsTo=etcd.service\n"+sleeps+"[Install]\nWantedBy=etcd.service\n")
		h.run("systemctl -q enable wanted")
		h.write("/etc/systemd/system/prepare.service", "[Service]\nType=oneshot\nExecStart=/bin/touch /run/prepared\n")
		h.write(unitFile+".d/prepare.conf", "[Unit]\nRequires=prepare.service\nAfter=prepare.service\n")
		h.enableUnit(`escaped\x2dpart.service`, partOfEtcd+"Before=etcd.service\n"+oneshot+"ExecStart=/bin/sh -c 'echo >>/run/part'\n"+wantedByEtcd)
		h.enableUnit("sidecar.service", partOfEtcd+sleeps+wantedByEtcd)
		sidecar := h.run("systemctl show -P MainPID sidecar")
		apply("systemd-run -q --wait --pipe -p Requires=etcd.service -p After=etcd.service -p 'ExecStartPre=/bin/rm -f /run/prepared' ")
		h.run("test -e /run/prepared")
		require.Equal(t, "2", h.run("wc -l </run/part"), "a finished part must run again")
		require.Equal(t, sidecar, h.run("systemctl show -P MainPID sidecar"), "a running part must keep running")
		h.await("systemctl is-active wanted")
		h.try("systemctl is-active bound").fails()

		s.logf("STAGE: a signal kills systemctl during the stop, and the required unit fails")
		s.keepsDependentUnits(func() {
			h.write(unitFile+".d/signal.conf", "[Service]\nExecStop=-/usr/bin/pkill -INT -f '^systemctl stop'\n")
			h.run("sed -i s/touch/false/ /etc/systemd/system/prepare.service; systemctl daemon-reload")
			h.run("systemd-run -q --unit applying etcd-boot apply --accept-outage")
			h.await("journalctl -u applying | grep 'unit that it requires has failed'")
			h.run("sed -i s/false/touch/ /etc/systemd/system/prepare.service; rm " + unitFile + ".d/signal.conf")
			h.run("systemctl daemon-reload; systemctl start etcd")
			h.await("journalctl -u applying | grep 'the restart is complete' && ! systemctl is-active applying")
		})

		s.logf("STAGE: another program starts etcd with the old files, and that start is slow")
		h.write(unitFile+".d/slow.conf", "[Service]\nExecStartPost=/bin/sleep 4\n")
		h.run(`systemctl disable -q --now 'escaped\x2dpart.service'`)
		h.write("/opt/starter", "while systemctl show -P SubState etcd | grep -qv dead; do sleep .05; done; sleep .7; systemctl start --no-block etcd")
		h.run("systemd-run -q sh /opt/starter")
		apply("")
		h.run("rm " + unitFile + ".d/slow.conf; systemctl start etcd")

		s.logf("STAGE: the automatic restart of a dependent unit cancels the stop")
		h.write("/opt/app", "while systemctl -q is-active etcd; do sleep .1; done; exit 1")
		h.startUnitAfterEtcd("app", "Requires=etcd.service\nStartLimitIntervalSec=0\n[Service]\nExecStart=/bin/sh /opt/app\nRestart=always\n")
		h.client().Watch(t.Context(), "watched") // delays the exit
		apply("")
	})
}
