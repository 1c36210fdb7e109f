package hosts_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// forTestHosts converts the names and addresses of the docs.
var forTestHosts = strings.NewReplacer("node-", "host", "10.0.0.", subnet)

// asSecondEtcd gives the README's installer its own files, data and ports, as docs/hosts.md describes.
var asSecondEtcd = strings.NewReplacer(
	"/etcd.service", "/etcd-events.service",
	"manifest.Unit{", `manifest.Unit{EnvironmentFile: "/etc/etcd/events.env", `,
	`DataDir: "/var/lib/etcd"`, `DataDir: "/var/lib/etcd-events", `+
		`AdvertiseClientURLs: []string{"http://10.0.0.2:2479"}, MetricsURLs: []string{"http://127.0.0.1:2481"}`,
	"10.0.0.2:2379", "10.0.0.2:2479",
	"10.0.0.2:2380", "10.0.0.2:2480",
)

// onFirstHost gives the README's installer the name and the peer URL of the first host.
var onFirstHost = strings.NewReplacer("node-2", "node-1", "10.0.0.2:2380", "10.0.0.1:2380")

// asStaticPod changes the README's installer as its section "Without systemd" describes. It also gives it its own
// data directory, as the error for the data of another cluster advises.
var asStaticPod = strings.NewReplacer(
	`spec.Systemd("/etc/systemd/system/etcd.service", nil)`, `spec.StaticPod("`+podFile+`")`,
	`DataDir: "/var/lib/etcd"`, `DataDir: "/var/lib/etcd-second", Pod: manifest.Pod{Image: "`+imageRepository+"/etcd:"+etcdRelease+`"}`,
)

// addReadmePrograms builds the README's installer: as written, for the first host, with the README's lines for mutual
// TLS, with those lines as a static pod, and as a second etcd. Only the name and the addresses of the hosts are changed too.
func addReadmePrograms(t *testing.T) {
	program, err := os.ReadFile(repository + "/examples/readme/main.go")
	require.NoError(t, err)
	for name, code := range map[string]string{
		"readme":        string(program),
		"readme-first":  onFirstHost.Replace(string(program)),
		"readme-tls":    withLinesForTLS(t, string(program)),
		"readme-pod":    asStaticPod.Replace(withLinesForTLS(t, string(program))),
		"readme-second": asSecondEtcd.Replace(string(program)),
	} {
		source := filepath.Join(t.TempDir(), "main.go")
		require.NoError(t, os.WriteFile(source, []byte(forTestHosts.Replace(code)), 0o600))
		mustRun(t, "go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", layer("usr/local/bin/"+name), source)
	}
}

// withLinesForTLS changes the installer as the README's section "With mutual TLS" describes.
func withLinesForTLS(t *testing.T, program string) string {
	const dial = "\tclient, err := etcdjoin.Dial("
	readme, err := os.ReadFile(repository + "/README.md")
	require.NoError(t, err)
	block := regexp.MustCompile("(?s)### With mutual TLS\n.*?```go\n(.*?)```").FindStringSubmatch(string(readme))
	require.NotNil(t, block)
	require.Contains(t, program, dial)
	return strings.NewReplacer("http://", "https://", dial, block[1]+dial).Replace(program)
}

// startWithoutLibrary starts a cluster of one with plain etcd flags.
func (h *host) startWithoutLibrary(flags string) {
	h.run(fmt.Sprintf("systemd-run --unit=etcd etcd --name=%[1]s --data-dir=%[2]s --initial-cluster=%[1]s=%[3]s "+
		"--listen-peer-urls=%[3]s --initial-advertise-peer-urls=%[3]s --listen-client-urls=%[4]s --advertise-client-urls=%[4]s %[5]s",
		h.name, dataDir, h.peerURL(), h.clientURL(), flags))
	h.put("before the join")
}

func (h *host) startWithTLSWithoutLibrary() {
	h.installCertificates()
	h.startWithoutLibrary(fmt.Sprintf("--client-cert-auth --trusted-ca-file=%[1]s --cert-file=%[2]s --key-file=%[3]s "+
		"--peer-client-cert-auth --peer-trusted-ca-file=%[1]s --peer-cert-file=%[2]s --peer-key-file=%[3]s", caFile, certFile, keyFile))
}

// installReadmesCertificates writes the files that the README's lines for mutual TLS name.
func (h *host) installReadmesCertificates() {
	pair := h.site.ca.issue(h.address)
	h.write("/etc/etcd/ca.crt", h.site.ca.cert)
	h.write("/etc/etcd/node.crt", pair.cert)
	h.write("/etc/etcd/node.key", pair.key)
	h.scheme = "https"
}

func TestReadmesInstallerJoinsRestartsAndKeepsWipedVoterDown(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b := s.bareHost(), s.bareHost()
		a.try("readme-first -found").succeeds()
		a.put("before the join")
		b.try("readme").succeeds()
		s.requireCluster(a, b)
		b.requireSealed("/etc/etcd/etcd.env")

		s.logf("STAGE: the same call with a running and with a stopped etcd")
		id, pid := b.memberID(), b.etcdPID()
		b.run("readme")
		require.Equal(t, pid, b.etcdPID())
		b.run("systemctl stop etcd")
		b.run("readme")
		require.Equal(t, id, b.memberID())

		s.logf("STAGE: power cut, and the call from the unit that the usage guide links to")
		b.run("ln -sf readme /usr/local/bin/etcd-boot && systemctl enable etcd-boot")
		b.powerCut()
		b.powerOn()
		b.awaitBootCall()
		s.requireCluster(a, b)

		s.logf("STAGE: wiped disk")
		b.run("systemctl disable etcd-boot")
		b.powerCut()
		b.wipe(dataDir + "/member")
		b.powerOn()
		b.awaitLog("cannot fetch cluster info from peer urls")
	})
}

func TestReadmesInstallerWithLinesForTLSJoinsAndRequiresCertificates(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b := s.bareHost(), s.bareHost()
		a.startWithTLSWithoutLibrary()
		b.installReadmesCertificates()
		require.NotContains(t, b.try("readme-tls").succeeds(), "WARN")
		s.requireCluster(a, b)

		s.logf("STAGE: both ports of the new server reject a client without a certificate")
		for _, port := range []string{"2379", "2380"} {
			b.try("openssl s_client -quiet -CAfile /etc/etcd/ca.crt -connect " + b.address + ":" + port).fails("alert.*certificate")
		}

		s.logf("STAGE: the same call with a stopped etcd")
		b.run("systemctl stop etcd")
		b.run("readme-tls")
		s.requireCluster(a, b)
	})
}

// The installer's unit in /etc would hide the package's unit in /lib.
func TestReadmesInstallerSparesDebiansUsedEtcdAndJoinsWithOwnPathsAndPorts(t *testing.T) {
	const readsKey = "etcdctl --endpoints=127.0.0.1:2379 get other | grep cluster"
	onSite(t, systemd, func(s *site) {
		a, b := s.bareHost(), s.bareHost()
		a.startWithoutLibrary("")
		b.exec("dpkg -i /opt/etcd-server_*.deb; systemctl is-active etcd", "").succeeds()
		b.await("etcdctl --endpoints=127.0.0.1:2379 put other cluster")
		pid := b.etcdPID()

		b.try("readme").fails(`would replace or hide \S*/lib/systemd/system/etcd.service, which describes member `+debianFounderID, "Cluster not changed")
		b.run("test ! -e " + unitFile + " && test ! -e /etc/etcd/etcd.env")
		s.requireCluster(a)

		s.logf("STAGE: its own paths and ports")
		require.NotContains(t, b.try("readme-second").succeeds(), "WARN")
		require.Equal(t, pid, b.run("systemctl show --property=MainPID --value etcd"))
		b.run(readsKey)

		s.logf("STAGE: both servers return after a power cut")
		b.cyclePower()
		b.await(readsKey)
		b.await("etcdctl --endpoints=" + b.address + ":2479 get --prefix " + keyPrefix + " | grep 'before the join'")
	})
}

// podWithOwnCA has the pod name, ports and data directory of kubeadm's etcd.
const podWithOwnCA = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: etcd
    image: test.invalid/etcd:$RELEASE
    command:
    - etcd
    - --name=$NAME
    - --data-dir=/var/lib/etcd
    - --initial-advertise-peer-urls=https://$ADDRESS:2380
    - --initial-cluster=$NAME=https://$ADDRESS:2380
    - --listen-peer-urls=https://$ADDRESS:2380
    - --advertise-client-urls=https://$ADDRESS:2379
    - --listen-client-urls=https://$ADDRESS:2379
    - --cert-file=/etc/other/peer.crt
    - --key-file=/etc/other/peer.key
    - --trusted-ca-file=/etc/other/ca.crt
    - --peer-cert-file=/etc/other/peer.crt
    - --peer-key-file=/etc/other/peer.key
    - --peer-trusted-ca-file=/etc/other/ca.crt
    volumeMounts:
    - {name: data, mountPath: /var/lib/etcd}
    - {name: pki, mountPath: /etc/other}
  volumes:
  - {name: data, hostPath: {path: /var/lib/etcd, type: DirectoryOrCreate}}
  - {name: pki, hostPath: {path: /etc/other}}
`

// The installer cannot identify the server at its peer URL, because it does not trust that server's CA.
func TestReadmesInstallerSparesPodWithOwnCAAndJoinsAfterThatPodIsStopped(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		a, b := s.bareHost(), s.bareHost()
		a.startWithTLSWithoutLibrary()
		b.installReadmesCertificates()
		b.startKubelet()
		ca := newAuthority(t)
		pair := ca.issue(b.address)
		b.write("/etc/other/ca.crt", ca.cert)
		b.write("/etc/other/peer.crt", pair.cert)
		b.write("/etc/other/peer.key", pair.key)
		b.write(podFile, b.expand(podWithOwnCA))
		etcdctl := "etcdctl --endpoints=" + b.clientURL() + " --cacert=/etc/other/ca.crt --cert=/etc/other/peer.crt --key=/etc/other/peer.key "
		b.await(etcdctl + "put other cluster")
		pid := b.etcdPID()

		b.try("readme-pod").fails("would replace or hide "+podFile, "Cluster not changed")
		require.Equal(t, b.expand(podWithOwnCA), b.read(podFile))
		require.Equal(t, pid, b.etcdPID())
		b.run(etcdctl + "get other | grep cluster")
		s.requireCluster(a)

		s.logf("STAGE: the new member replaces that etcd")
		b.run("mv " + podFile + " /root")
		b.await("! pidof etcd")
		b.try("readme-pod").succeeds()
		s.requireCluster(a, b)
	})
}
