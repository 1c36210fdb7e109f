package hosts_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest"
)

// assertReadsLikeSystemd starts units whose etcd only records its data directory, and compares that
// with the result of ReadUnit for the packaged file.
func (h *host) assertReadsLikeSystemd() {
	h.write("/opt/echo/etcd", "#!/bin/sh\necho \"${1#--data-dir=}\" >\"/var/tmp/${2#--name=}\"\n")
	h.write("/etc/systemd/system.conf.d/disk.conf", "[Manager]\nDefaultEnvironment=DISK=/disk\n")
	h.run("chmod 755 /opt/echo/etcd; useradd --system --home-dir /srv/home homed")
	service := func(options, dir string) string {
		return "[Service]\nType=oneshot\n" + options + "\nExecStart=/opt/echo/etcd --data-dir=" + dir + " --name=%N\n"
	}
	const etc, lib = "/etc/systemd/system/", "/lib/systemd/system/"
	units := map[string]string{
		"dirs": service("StateDirectory=%N/a/\nRuntimeDirectory=b\nCacheDirectory=c:link\nLogsDirectory=d\nConfigurationDirectory=e",
			"${STATE_DIRECTORY}${RUNTIME_DIRECTORY}${CACHE_DIRECTORY}${LOGS_DIRECTORY}${CONFIGURATION_DIRECTORY}"),
		"user":    service("User=homed", "${HOME}/${USER}/${LOGNAME}"),
		"manager": service("", "${DISK}${HOME}"),
		"hidden":  service("", "/packaged"),
		"linked":  service("", "/packaged"),
		"aliased": service("", "/${A}/${B}") + "[Install]\nAlias=alias.service\n",
	}
	for name, text := range units {
		h.write(lib+name+".service", text)
	}
	for path, text := range map[string]string{
		etc + "hidden.service":           service("", "/copy"),
		"/opt/other.service":             service("", "/link/%N${A}"),
		"/opt/other.service.d/a.conf":    "[Service]\nEnvironment=A=beside\n",
		etc + "alias.service.d/a.conf":   "[Service]\nEnvironment=A=alias\n",
		etc + "alias.service.d/b.conf":   "[Service]\nEnvironment=B=alias\n",
		lib + "aliased.service.d/b.conf": "[Service]\nEnvironment=B=main\n",
	} {
		h.write(path, text)
	}
	h.run("cd " + etc + "; ln -s /opt/other.service linked.service; systemctl enable aliased")
	root := os.DirFS(fmt.Sprintf("/proc/%d/root", h.init.Process.Pid))
	for name := range units {
		r, err := manifest.ReadUnit(root, lib+name+".service")
		require.NoError(h.t, err)
		assert.Equal(h.t, h.run("systemctl start "+name+"; cat /var/tmp/"+name), r.Spec.DataDir, name)
	}
}

func TestUnitsAreReadLikeSystemdAndLinkedUnitSurvivesStop(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b := s.founder(), s.host()
		a.assertReadsLikeSystemd()

		b.write("/opt/etcd/etcd.service", b.expand(strings.Join([]string{
			"[Service]", "Type=notify", "StateDirectory=linked",
			"ExecStart=/usr/local/bin/etcd --data-dir=${STATE_DIRECTORY}/data${SUB} --listen-peer-urls https://$ADDRESS:2380 " + tlsFlags,
			"[Install]", "WantedBy=multi-user.target", "Alias=etcd2.service\n",
		}, "\n")))
		b.write("/etc/systemd/system/etcd2.service.d/a.conf", "[Service]\nEnvironment=SUB=alias\n")
		b.run("systemctl link /opt/etcd/etcd.service")
		b.etcdjoin(a, joinByUnit).succeeds(`etcd2\.service\.d/a\.conf is not read`)
		a.etcdjoin(a, "remove --yes "+b.name).succeeds()
		b.etcdjoin(a, joinByUnit+" --rejoin").succeeds("moved to /var/lib/linked/data/member-archived")
		s.requireCluster(a, b)

		b.etcdjoin(a, "remove --yes --unit etcd "+b.name).succeeds()
		b.try("systemctl is-enabled etcd").fails("^linked$")
		b.try("pidof etcd").fails()
	})
}
