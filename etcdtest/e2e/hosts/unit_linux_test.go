package hosts_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestSpecSystemdCreatesFoldersForUnitsUser(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		for _, tc := range []struct{ verb, walDir string }{
			{"found", "/var/fast/etcd/wal"},
			{"join", "/var/fast/etcd/wal"},
			{"join", "/var/new/etcd/wal"}, // etcd must write in the common parent
		} {
			h := s.host()
			h.run("useradd --system etcd")
			h.spec.DataDir, h.spec.WALDir = "/var/new/etcd/data", tc.walDir
			h.spec.Unit = manifest.Unit{User: "etcd", EnvironmentFile: "/etc/new/etcd/env"}
			h.install(tc.verb, options{}).succeeds()
			require.Equal(t, "etcd 700", h.run("stat -c '%U %a' "+h.spec.DataDir))
			require.Equal(t, "root 600", h.run("stat -c '%U %a' "+h.spec.Unit.EnvironmentFile))
		}
		s.requireCluster(s.hosts...)
	})
}

// The installer and etcd have different working directories.
func TestRejoinKeepsStoppedVoterWithRelativeDataDirInUnit(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		s.founder()
		s.voter()
		h := s.host()
		h.spec.DataDir = "etcd-data"
		h.run("mkdir -p " + unitFile + ".d")
		h.write(unitFile+".d/own.conf", "[Service]\nWorkingDirectory=/var/lib\n")
		h.install("join", options{}).succeeds()
		id := h.memberID()
		h.run("test -d /var/lib/etcd-data/member && systemctl stop etcd")

		h.install("join", options{Rejoin: true}).succeeds()
		require.Equal(t, id, h.memberID())
		s.requireCluster(s.hosts...)
	})
}

// tlsFlags lets an etcd use the certificates of its host.
var tlsFlags = strings.Join([]string{
	"--cert-file=" + certFile, "--key-file=" + keyFile, "--trusted-ca-file=" + caFile,
	"--peer-cert-file=" + certFile, "--peer-key-file=" + keyFile, "--peer-trusted-ca-file=" + caFile,
}, " ")

// writeUnit installs a unit that runs etcd as an ordinary user.
func (h *host) writeUnit(flags string) {
	h.write(unitFile, h.expand(`[Service]
Type=notify
User=etcd
ExecStart=/usr/local/bin/etcd `+flags+`
Restart=always
RestartSec=2s

[Install]
WantedBy=multi-user.target
`))
	h.run("useradd --system etcd; install -d -o etcd -m 700 " + dataDir + "; systemctl daemon-reload")
}

func TestExistingUnitWithFlagsConfigFileOrScriptJoinsAndStaysDownIfWiped(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b, c := s.founder(), s.host(), s.host()
		b.writeUnit(`--data-dir /var/lib/etcd --listen-peer-urls https://$ADDRESS:2380 \
  --listen-client-urls https://$ADDRESS:2379 --advertise-client-urls https://$ADDRESS:2379 ` + tlsFlags)

		const files = "\n  cert-file: " + certFile + "\n  key-file: " + keyFile + "\n  trusted-ca-file: " + caFile + "\n"
		c.writeUnit("--config-file /etc/etcd.yaml")
		c.write("/etc/etcd.yaml", c.expand(`data-dir: /var/lib/etcd
listen-peer-urls: https://$ADDRESS:2380
listen-client-urls: https://$ADDRESS:2379
advertise-client-urls: https://$ADDRESS:2379
client-transport-security:`+files+"peer-transport-security:"+files))

		b.etcdjoin(a, joinByUnit).succeeds()
		c.etcdjoin(a, joinByUnit).succeeds()
		require.Equal(t, "root 644", c.run("stat -c '%U %a' /etc/etcd.yaml"))

		// Without a reboot, systemd starts etcd with the flags that it loaded last.
		for _, h := range []*host{b, c} {
			h.run("systemctl stop etcd; rm -r " + dataDir + "/member; systemctl start --no-block etcd")
			h.awaitLog(refusedBootstrap)
			h.etcdjoin(a, joinByUnit+" --rejoin --yes").succeeds()
		}
		s.requireCluster(a, b, c)

		c.etcdjoin(a, "remove --yes --unit etcd "+c.name).succeeds()
		c.write(unitFile+".d/script.conf", vendorScript)
		c.run("systemctl daemon-reload")
		c.etcdjoin(a, joinByUnit+" --rejoin --yes").succeeds()
		s.requireCluster(a, b, c)

		c.etcdjoin(a, "remove --yes --unit etcd "+c.name).succeeds()
		c.switchToScriptWithMountedData()
		c.etcdjoin(a, joinByUnit).succeeds()
		c.requireSealed("/etc/etcd.conf")
		c.run("test -d /srv/disk/member; systemctl stop etcd")
		c.etcdjoin(a, joinByUnit).succeeds() // the data is found, so the member restarts
		require.NotContains(t, c.etcdjoin(a, joinByUnit).succeeds(), hiddenDataWarning)
		require.Equal(t, c.etcdPID(), c.run("systemctl show --value --property MainPID etcd"))
		s.requireCluster(a, b, c)

		// This join ends before etcd has locked its database.
		a.write(unitFile+".d/slow.conf", "[Service]\nExecStartPre=/bin/sleep 60\n")
		a.run("systemctl daemon-reload; systemctl stop etcd")
		require.NotContains(t, a.install("join", options{ReturnAt: member.Promoted}).succeeds(), hiddenDataWarning)
	})
}

const vendorScript = `[Service]
ExecStart=
ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /usr/local/bin/etcd --config-file /etc/etcd.yaml"
`

// switchToScriptWithMountedData lets a shell start etcd, from an environment file with headings.
func (h *host) switchToScriptWithMountedData() {
	h.write(unitFile+".d/script.conf", `[Service]
EnvironmentFile=/etc/etcd.conf
BindPaths=/srv/disk:/var/lib/etcd
ExecStart=
ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /usr/local/bin/etcd"
`)
	h.write("/etc/etcd.conf", "[Member]\nETCD_DATA_DIR=/var/lib/etcd\n[Security]\n"+asVariables(tlsFlags))
	h.run("install -d -o etcd -m 700 /srv/disk; systemctl daemon-reload")
}

func TestProcessStartedInsideServiceEndsWithItAfterWarning(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b := s.founder(), s.host()
		join := b.commandLine(a, "join $SELF --exec /usr/local/bin/etcd -- --data-dir="+dataDir+" "+tlsFlags)
		b.try("systemd-run --quiet --wait --pipe --unit installer " + join).succeeds(`(?s)installer\.service.*use --unit.*\nadding`)
		b.await("! pidof etcd")

		require.NotContains(t, b.run("systemd-run --quiet --scope "+join), ".service")
		s.requireCluster(a, b)
	})
}
