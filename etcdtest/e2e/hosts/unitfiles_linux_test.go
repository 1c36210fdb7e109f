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
		"ignored": service("EnvironmentFile=/etc/ignored", "/${A}/${B}"),
		"paths":   service("Environment=A=default\nEnvironmentFile=\"/etc/unread\"\nEnvironmentFile=etc/unread\nEnvironmentFile=/opt/../etc/unread", "/${A}"),
		"hidden":  service("", "/packaged"),
		"linked":  service("", "/packaged"),
		"aliased": service("", "/${A}/${B}") + "[Install]\nAlias=alias.service\n",
	}
	for name, text := range units {
		h.write(lib+name+".service", text)
	}
	for path, text := range map[string]string{
		etc + "hidden.service":           service("", "/copy"),
		"/etc/ignored":                   "[Member]\nit's text \\\nA=a\n='\nB=b\nB\nset B=no\nx.y='\nA=no\n'\n",
		"/etc/unread":                    "A=read\n",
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

// assertFollowsMountsLikeSystemd starts units whose etcd only writes a damaged log. The command must
// report that log, or that the host has no fixed path for it.
func (h *host) assertFollowsMountsLikeSystemd() {
	const log = "/member/wal/0000000000000000-0000000000000000.wal"
	h.write("/usr/local/mark/etcd", "#!/bin/sh\n[ $# = 0 ] && mkdir -p $ETCD_DATA_DIR/member/wal && echo text >$ETCD_DATA_DIR"+log+"\n")
	h.run("chmod 755 /usr/local/mark/etcd; mkdir -p /disk/{a:b,c,d,e} /jail/inner /srv/real")
	h.run("ln -s usr/{bin,lib,lib64} /jail; ln -s /inner /jail/link; ln -s real /srv/link")
	const jail = "RootDirectory=/jail\nBindReadOnlyPaths=/usr\n"
	const dynamic, privileged = "DynamicUser=yes\nUser=nobody\n", "ExecStart=\nExecStart=+/usr/local/mark/etcd\n"
	h.run("install -d -o nobody /disk/f; . /etc/os-release; mkdir -p /disk/root-0-x86-64-$ID")
	units := []struct{ options, dir, onHost string }{
		{`BindPaths="/disk/a:b":/srv/link -/missing:/srv/real/a`, "/srv/real/a", "/disk/a:b/a"},
		{"BindPaths=/disk/c:/srv\nBindReadOnlyPaths=", "/srv/reset", "/srv/reset"},
		{"StateDirectory=same\nBindPaths=/disk/d:/var/lib/same", "/var/lib/same", "/disk/d"},
		{"StateDirectory=inner\nBindPaths=/disk/e:/var/lib", "/var/lib/inner", "/var/lib/inner"},
		{jail, "/link/a", "/jail/inner/a"},
		{jail + "StateDirectory=jailed", "/var/lib/jailed", "/var/lib/jailed"},
		{"DynamicUser=yes\nStateDirectory=dynamic", "/var/lib/dynamic", "/var/lib/dynamic"},
		{"DynamicUser=yes", "/var/tmp/private", ""},
		{"PrivateTmp=yes", "/tmp/hidden", ""},
		{"TemporaryFileSystem=/srv", "/srv/hidden", ""},
		{dynamic + "StateDirectory=p\nTemporaryFileSystem=/var:ro", "/var/lib/private/p", "/var/lib/private/p"},
		{dynamic + "CacheDirectory=q\nTemporaryFileSystem=/var:ro", "/var/cache/q", "/var/cache/q"},
		{dynamic + "StateDirectory=r\nBindPaths=/disk/f:/var/lib/private/r", "/var/lib/r", "/disk/f"},
		{"TemporaryFileSystem=%T %V %h /var/lib/%b /var/lib/%v", "/var/lib/beside", "/var/lib/beside"},
		{"BindPaths=/disk/%u-%U-%a-%o:%V", "/var/tmp/a", "/disk/root-0-x86-64-debian/a"},
		{"ProtectHome=tmpfs\nBindPaths=-/home/x\nExecStartPre=+/bin/mkdir -p /home/x", "/home/x", "/home/x"},
		{"ProtectHome=tmpfs\nBindPaths=/home", "/home/bound", "/home/bound"},
		{"PrivateTmp=yes\nBindPaths=/var/tmp", "/var/tmp/bound", "/var/tmp/bound"},
		{"TemporaryFileSystem=/var/lib/s\nStateDirectory=s", "/var/lib/s", "/var/lib/s"},
		{"TemporaryFileSystem=/srv\nReadWritePaths=/srv", "/srv/writable", "/srv/writable"},
		{"TemporaryFileSystem=/srv\nReadOnlyPaths=/srv\nReadWritePaths=/srv/real", "/srv/real/b", "/srv/real/b"},
		{privileged + "PrivateTmp=yes", "/var/tmp/plus", "/var/tmp/plus"},
		{privileged + "ProtectHome=tmpfs", "/home/plus", "/home/plus"},
		{privileged + "TemporaryFileSystem=/srv", "/srv/plus", ""},
	}
	for i, u := range units {
		name := fmt.Sprint("mounts", i)
		h.write("/etc/systemd/system/"+name+".service",
			"[Service]\nType=oneshot\nExecStart=/usr/local/mark/etcd\nEnvironment=ETCD_DATA_DIR="+u.dir+"\n"+u.options+"\n")
		h.run("systemctl start " + name)
		founding := h.etcdjoin(h, "init $SELF --unit "+name)
		if u.onHost == "" {
			h.run("test ! -e " + u.dir)
			founding.fails("path for " + u.dir + " is unknown")
		} else {
			founding.fails(" " + u.onHost + "/member/wal")
		}
	}
}

func TestUnitsAreReadLikeSystemdAndLinkedUnitSurvivesStop(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b := s.founder(), s.host()
		a.assertReadsLikeSystemd()
		a.assertFollowsMountsLikeSystemd()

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

		b.write(unitFile+".d/memory.conf", "[Service]\nTemporaryFileSystem=/var/lib/linked/data\n")
		b.etcdjoin(a, joinByUnit).fails("would lose its data at each stop")

		b.run("rm " + unitFile + ".d/memory.conf; mkdir /var/split")
		b.write(unitFile+".d/split.conf", "[Service]\nBindPaths=/var/split:/var/lib/linked/data/member\n")
		for range 2 { // the second call finds a healthy voter
			b.etcdjoin(a, joinByUnit).succeeds()
		}
		s.requireCluster(a, b)
	})
}
