package cluster_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

// Look and Foresee check whether a machine can be deleted safely. Both are read-only.
func ExampleForesee() {
	fake := clustertest.New("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380")
	fake.Kill(3)
	seen, err := cluster.Look(context.Background(), fake) // use Await to wait until a server responds
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Printf("%d of %d voters respond, %d more may fail\n", len(seen.LiveVoters()), len(seen.Voters()), seen.Margin())
	for _, m := range seen.Voters() {
		fmt.Println(m.Name, "can be removed:", cluster.Foresee(seen, cluster.ToRemove, m.Member).Err() == nil)
	}
	// Output:
	// 2 of 3 voters respond, 0 more may fail
	// m1 can be removed: false
	// m2 can be removed: false
	// m3 can be removed: true
}

// The Endpoints hook routes the requests through a tunnel. The Alive hook reports a member as dead,
// because the program knows that its machine is gone.
func ExampleClientConfig() {
	config := cluster.ClientConfig{
		Endpoints: func(m cluster.Member) []string { return []string{"http://" + m.Name + ".tunnel:2379"} },
		Alive: func(_ context.Context, m cluster.Member) (cluster.Liveness, error) {
			if m.Name == "m3" {
				return cluster.Dead, nil
			}
			return cluster.Unknown, nil
		},
	}
	fake := clustertest.New("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380")
	fake.Route("http://m1.tunnel:2379", 1)
	fake.Route("http://m2.tunnel:2379", 2)
	fake.Kill(3)
	seen, err := cluster.Look(context.Background(), fake.With(config)) // cluster.NewClient(c, config) in real use
	for _, m := range seen.Members {
		fmt.Println(m.Name, m.Liveness)
	}
	fmt.Println(err)
	// Output:
	// m1 alive
	// m2 alive
	// m3 dead
	// <nil>
}

// Client ports use the TLS settings of the clientv3.Client, and peer ports use PeerTLS. This
// example reads both from kubeadm's certificate files, which may be rotated while the client is in
// use.
func ExampleNewClient_tls() {
	pki, peerURL, end := kubeadm() // on a real host, pki is /etc/kubernetes/pki
	defer end()
	files := func(name string) transport.TLSInfo {
		return transport.TLSInfo{CertFile: pki + name + ".crt", KeyFile: pki + name + ".key", TrustedCAFile: pki + "/etcd/ca.crt"}
	}
	clientTLS, err := files("/apiserver-etcd-client").ClientConfig()
	if err != nil {
		fmt.Println(err)
		return
	}
	peerTLS, err := files("/etcd/peer").ClientConfig()
	if err != nil {
		fmt.Println(err)
		return
	}
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{"https://127.0.0.1:2379"}, TLS: clientTLS})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()
	etcd := cluster.NewClient(c, cluster.ClientConfig{PeerTLS: peerTLS})
	defer etcd.Close()

	list, err := etcd.PeerMembers(context.Background(), cluster.Target{ID: 1, PeerURLs: []string{peerURL}})
	fmt.Println(list.Members, err)
	// Output: [voter 1 (m1, https://10.0.0.1:2380)] <nil>
}

// kubeadm creates kubeadm's certificate files, all with the same certificate, and starts a peer
// port that requires a client certificate.
func kubeadm() (pki, peerURL string, end func()) {
	pki, err := os.MkdirTemp("", "pki")
	must(err)
	quiet := clientv3.NewCtxClient(context.Background()).GetLogger()
	made, err := transport.SelfCert(quiet, filepath.Join(pki, "etcd"), []string{"127.0.0.1:0"}, 1)
	must(err)
	for _, name := range []string{"/etcd/ca", "/etcd/peer", "/apiserver-etcd-client"} {
		must(os.Link(made.CertFile, pki+name+".crt"))
		must(os.Link(made.KeyFile, pki+name+".key"))
	}
	pair, err := tls.LoadX509KeyPair(made.CertFile, made.KeyFile)
	must(err)
	peer := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Etcd-Cluster-ID", "c1")
		w.Header().Set("X-Server-Version", "3.6.16")
		if r.URL.Path != "/members" { // the response of member 1 to the identity check
			http.Error(w, "error sender not found", http.StatusNotFound)
			return
		}
		fmt.Fprint(w, `[{"id":1,"name":"m1","peerURLs":["https://10.0.0.1:2380"]}]`)
	}))
	peer.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAnyClientCert}
	peer.StartTLS()
	return pki, peer.URL, func() {
		peer.Close()
		_ = os.RemoveAll(pki)
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
