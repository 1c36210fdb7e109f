package kubeadm

import (
	"bufio"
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

// cluster is up to three control plane nodes on one machine, each with a loopback address
// of its own, for kubeadm knows one port. Its API is a fake that has the etcd pods.
type cluster struct {
	t     *testing.T
	dir   string
	etcd  string // the server's binary
	ips   []string
	api   *fake.Clientset
	nodes []*node
}

// node is a machine with a stand-in for the kubelet, which runs etcd as the manifest says.
type node struct {
	*cluster
	name, ip string
	cfg      *kubeadmapi.InitConfiguration
	client   *clientv3.Client // of its own etcd alone
	restarts atomic.Bool      // the kubelet starts again what has ended
	server   atomic.Pointer[server]
}

type server struct {
	*exec.Cmd
	ended chan struct{}
}

// newCluster is a cluster of one, as kubeadm init makes it.
func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, dir: t.TempDir(), etcd: etcdtest.Binary(t, "3.7.4"), api: fake.NewClientset()}
	net := fmt.Sprintf("127.%d.%d.", 64+rand.IntN(128), rand.IntN(256))
	c.ips = []string{net + "1", net + "2", net + "3"}
	first := c.node()
	require.NoError(t, phase.CreateLocalEtcdStaticPodManifestFile(first.manifests(), "", first.name, &first.cfg.ClusterConfiguration, &first.cfg.LocalAPIEndpoint, false))
	for i := range 300 { // a learner has something to catch up with
		_, err := first.client.Put(t.Context(), fmt.Sprint("k", i), strings.Repeat("v", 1000))
		require.NoError(t, err)
	}
	return c
}

// node is the next machine. All have the same certificates, which are good for each.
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
			{Name: "listen-client-urls", Value: n.url()}, // not 127.0.0.1 too, which all nodes share here
			{Name: "listen-metrics-urls", Value: "http://" + n.ip + ":2381"},
		},
	}
	if i == 0 {
		certify(c.t, cfg)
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
			n.tell()
		}
	})
	return n
}

func certify(t *testing.T, cfg *kubeadmapi.InitConfiguration) {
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

// tell shows what the joins at this node and its server have said.
func (n *node) tell() {
	for _, line := range told.with(n.ip) {
		n.t.Log(strings.TrimSpace(line.text))
	}
	log, _ := os.ReadFile(n.log())
	n.t.Logf("the end of %s's log:\n%s", n.name, log[max(0, len(log)-3000):])
}

// kubelet starts what the manifest says, kills it when that is gone, and shows the pod to
// the API.
func (n *node) kubelet(ctx context.Context) {
	runtime.LockOSThread() // for good: the kernel kills the server when the thread that started it ends
	pod := staticpodutil.FakeStaticPod{NodeName: n.name, Component: constants.Etcd,
		Annotations: map[string]string{constants.EtcdAdvertiseClientUrlsAnnotationKey: n.url()}}
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		manifest, err := staticpodutil.ReadStaticPodFromDisk(n.manifest())
		switch s := n.server.Load(); {
		case err != nil:
			n.kill()
		case s == nil:
			_ = pod.Create(n.api)
			n.run(manifest.Spec.Containers[0].Command)
		case n.restarts.Load() && s.over():
			n.run(manifest.Spec.Containers[0].Command)
		}
	}
	n.kill()
}

func (n *node) run(command []string) {
	log, err := os.OpenFile(n.log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		panic(err)
	}
	defer log.Close()
	s := &server{exec.Command(n.etcd, command[1:]...), make(chan struct{})}
	s.Env = []string{"PATH=" + os.Getenv("PATH")}
	s.Stdout, s.Stderr, s.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := s.Start(); err != nil {
		panic(err)
	}
	go func() { _ = s.Wait(); close(s.ended) }()
	n.server.Store(s)
}

func (s *server) over() bool {
	select {
	case <-s.ended:
		return true
	default:
		return false
	}
}

// kill is kill -9 of the server, if there is one, and returns when it is gone.
func (n *node) kill() {
	if s := n.server.Load(); s != nil {
		_ = s.Process.Kill()
		<-s.ended
	}
}

// applied is the index up to which the server has applied the log, 0 while it does not tell.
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

// join is what kubeadm join --control-plane does for etcd.
func (n *node) join() error {
	return phase.CreateStackedEtcdStaticPodManifestFile(n.api, n.manifests(), "", n.name, &n.cfg.ClusterConfiguration, &n.cfg.LocalAPIEndpoint, false, n.cfg.CertificatesDir)
}

// reset is what kubeadm reset does for etcd.
func (n *node) reset() error {
	if err := phase.RemoveStackedEtcdMemberFromCluster(n.api, n.cfg); err != nil {
		return err
	}
	return os.Remove(n.manifest())
}
