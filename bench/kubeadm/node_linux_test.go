package kubeadm

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"k8s.io/client-go/kubernetes/fake"
	kubeadmapi "k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm"
	"k8s.io/kubernetes/cmd/kubeadm/app/constants"
	"k8s.io/kubernetes/cmd/kubeadm/app/phases/certs"
	phase "k8s.io/kubernetes/cmd/kubeadm/app/phases/etcd"
	configutil "k8s.io/kubernetes/cmd/kubeadm/app/util/config"
	staticpodutil "k8s.io/kubernetes/cmd/kubeadm/app/util/staticpod"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// cluster has up to three control plane nodes. Each has its own loopback address, because
// kubeadm uses fixed ports. The Kubernetes API is a fake that lists the etcd pods.
type cluster struct {
	t        *testing.T
	dir      string
	options  options
	binaries map[string]string // by etcd release
	ips      []string
	api      *fake.Clientset
	nodes    []*node
}

// node is a machine with a simulated kubelet.
type node struct {
	*cluster
	name, ip string
	cfg      *kubeadmapi.InitConfiguration
	client   *clientv3.Client // connects only to this node
	restarts atomic.Bool      // whether the kubelet restarts a server that has exited
	server   atomic.Pointer[server]
}

type server struct {
	*exec.Cmd
	release string
	ended   chan struct{}
}

type options struct {
	release        string // of etcd; the default is etcdRelease
	separatePeerCA bool   // the peer ports reject kubeadm's client certificate
}

// newCluster starts a cluster with one member, as kubeadm init does.
func newCluster(t *testing.T, o options) *cluster {
	o.release = cmp.Or(o.release, etcdRelease)
	c := &cluster{t: t, dir: t.TempDir(), options: o, api: fake.NewClientset()}
	c.binaries = map[string]string{o.release: etcdtest.Binary(t, o.release), etcdRelease: etcdtest.Binary(t, etcdRelease)}
	net := fmt.Sprintf("127.%d.%d.", 64+rand.IntN(128), rand.IntN(256))
	c.ips = []string{net + "1", net + "2", net + "3"}
	first := c.node()
	require.NoError(t, phase.CreateLocalEtcdStaticPodManifestFile(first.manifests(), "", first.name, &first.cfg.ClusterConfiguration, &first.cfg.LocalAPIEndpoint, false))
	for i := range 300 { // data for a learner to catch up on
		_, err := first.client.Put(t.Context(), fmt.Sprint("k", i), strings.Repeat("v", 1000))
		require.NoError(t, err)
	}
	return c
}

// node adds a machine. All machines share the same certificates.
func (c *cluster) node() *node {
	i := len(c.nodes)
	n := &node{cluster: c, name: fmt.Sprintf("cp-%d", i+1), ip: c.ips[i]}
	cfg, err := configutil.DefaultedStaticInitConfiguration()
	require.NoError(c.t, err)
	n.cfg = cfg
	cfg.EncryptionAlgorithm = kubeadmapi.EncryptionAlgorithmECDSAP256
	cfg.NodeRegistration.Name, cfg.LocalAPIEndpoint.AdvertiseAddress = n.name, n.ip
	cfg.CertificatesDir = filepath.Join(c.dir, "pki")
	cfg.Etcd.Local = &kubeadmapi.LocalEtcd{
		DataDir: filepath.Join(c.dir, n.name, "data"), ServerCertSANs: c.ips, PeerCertSANs: c.ips,
		ExtraArgs: []kubeadmapi.Arg{
			{Name: "listen-client-urls", Value: n.url()}, // omits 127.0.0.1, which all nodes share
			{Name: "listen-metrics-urls", Value: "http://" + n.ip + ":2381"},
		},
	}
	cfg.Etcd.Local.ImageTag = c.options.release
	if c.options.separatePeerCA {
		n.useSeparatePeerCA()
	}
	if i == 0 {
		createCertificates(c.t, cfg)
	}
	require.NoError(c.t, os.MkdirAll(n.manifests(), 0o755))
	n.client = n.dial()
	c.nodes = append(c.nodes, n)
	ctx, off := context.WithCancel(context.Background())
	var kubelet sync.WaitGroup
	kubelet.Go(func() { n.kubelet(ctx) })
	c.t.Cleanup(func() {
		off()
		kubelet.Wait()
		_ = n.client.Close()
		if c.t.Failed() {
			n.printLogs()
		}
	})
	return n
}

// useSeparatePeerCA sets extraArgs to peer certificates of a second CA, which the first node creates.
func (n *node) useSeparatePeerCA() {
	peers := n.cfg.DeepCopy()
	peers.CertificatesDir = filepath.Join(n.dir, "peer-pki")
	if len(n.nodes) == 0 {
		createCertificates(n.t, peers)
	}
	for flag, file := range map[string]string{
		"peer-trusted-ca-file": constants.EtcdCACertName, "peer-cert-file": constants.EtcdPeerCertName, "peer-key-file": constants.EtcdPeerKeyName,
	} {
		n.cfg.Etcd.Local.ExtraArgs = append(n.cfg.Etcd.Local.ExtraArgs, kubeadmapi.Arg{Name: flag, Value: filepath.Join(peers.CertificatesDir, file)})
	}
}

func createCertificates(t *testing.T, cfg *kubeadmapi.InitConfiguration) {
	ca := certs.KubeadmCertEtcdCA()
	require.NoError(t, certs.CreateCACertAndKeyFiles(ca, cfg))
	for _, cert := range []*certs.KubeadmCert{certs.KubeadmCertEtcdServer(), certs.KubeadmCertEtcdPeer(), certs.KubeadmCertEtcdHealthcheck()} {
		require.NoError(t, certs.CreateCertAndKeyFilesWithCA(cert, ca, cfg))
	}
}

func (n *node) dial() *clientv3.Client {
	pki := func(file string) string { return filepath.Join(n.cfg.CertificatesDir, file) }
	tls, err := transport.TLSInfo{TrustedCAFile: pki(constants.EtcdCACertName), CertFile: pki(constants.EtcdHealthcheckClientCertName),
		KeyFile: pki(constants.EtcdHealthcheckClientKeyName)}.ClientConfig()
	require.NoError(n.t, err)
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{n.url()}, TLS: tls, Logger: zap.NewNop()})
	require.NoError(n.t, err)
	return c
}

func (n *node) manifests() string { return filepath.Join(n.dir, n.name, "manifests") }
func (n *node) manifest() string  { return filepath.Join(n.manifests(), "etcd.yaml") }
func (n *node) log() string       { return filepath.Join(n.dir, n.name, "etcd.log") }
func (n *node) url() string       { return "https://" + n.ip + ":2379" }

// printLogs prints the log of this node's joins and the end of its server's log.
func (n *node) printLogs() {
	for _, line := range logged.with(n.ip) {
		n.t.Log(strings.TrimSpace(line.text))
	}
	log, _ := os.ReadFile(n.log())
	n.t.Logf("the end of %s's log:\n%s", n.name, log[max(0, len(log)-3000):])
}

// kubelet runs etcd from the manifest and creates the pod in the API. It restarts etcd if the
// image changes, and kills it if the manifest is removed.
func (n *node) kubelet(ctx context.Context) {
	runtime.LockOSThread() // the kernel kills the server when the thread that started it ends
	pod := staticpodutil.FakeStaticPod{NodeName: n.name, Component: constants.Etcd,
		Annotations: map[string]string{constants.EtcdAdvertiseClientUrlsAnnotationKey: n.url()}}
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		manifest, err := staticpodutil.ReadStaticPodFromDisk(n.manifest())
		if _, missing := os.Stat(n.manifest()); missing != nil {
			n.kill()
			continue
		}
		if err != nil || len(manifest.Spec.Containers) == 0 { // kubeadm empties the file before it writes it again
			continue
		}
		container := manifest.Spec.Containers[0]
		_, release, _ := strings.Cut(container.Image, ":")
		switch s := n.server.Load(); {
		case s == nil:
			_ = pod.Create(n.api)
			n.run(release, container.Command)
		case s.release != release, n.restarts.Load() && s.exited():
			n.kill()
			n.run(release, container.Command)
		}
	}
	n.kill()
}

func (n *node) run(release string, command []string) {
	log, err := os.OpenFile(n.log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		panic(err)
	}
	defer log.Close()
	s := &server{exec.Command(n.binaries[release], command[1:]...), release, make(chan struct{})}
	s.Env = []string{"PATH=" + os.Getenv("PATH")} // as in a pod, GOMAXPROCS and GOGC have their defaults
	s.Stdout, s.Stderr, s.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := s.Start(); err != nil {
		panic(err)
	}
	go func() { _ = s.Wait(); close(s.ended) }()
	n.server.Store(s)
}

func (s *server) exited() bool {
	select {
	case <-s.ended:
		return true
	default:
		return false
	}
}

// kill sends SIGKILL to the server, if any, and waits for its exit.
func (n *node) kill() {
	if s := n.server.Load(); s != nil {
		_ = s.Process.Kill()
		<-s.ended
	}
}

// applied returns the server's applied index, or 0 if its metrics are unavailable.
func (n *node) applied() (index float64) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + n.ip + ":2381/metrics")
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		_, _ = fmt.Sscanf(lines.Text(), "etcd_server_proposals_applied_total %g", &index)
	}
	return index
}

// join runs the etcd phase of kubeadm join --control-plane.
func (n *node) join() error {
	return phase.CreateStackedEtcdStaticPodManifestFile(n.api, n.manifests(), "", n.name, &n.cfg.ClusterConfiguration, &n.cfg.LocalAPIEndpoint, false, n.cfg.CertificatesDir)
}

// reset runs the etcd phase of kubeadm reset.
func (n *node) reset() error {
	if err := phase.RemoveStackedEtcdMemberFromCluster(n.api, n.cfg); err != nil {
		return err
	}
	return os.Remove(n.manifest())
}
