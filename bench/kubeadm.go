package main

import (
	"context"
	"io"
	"os"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"
	kubeadmapi "k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm"
	kubeadmetcd "k8s.io/kubernetes/cmd/kubeadm/app/util/etcd"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

func init() {
	timeout := metav1.Duration{Duration: 2 * time.Minute} // kubeadm's default
	kubeadmapi.SetActiveTimeouts(&kubeadmapi.Timeouts{EtcdAPICall: &timeout, KubernetesAPICall: &timeout})
	klog.LogToStderr(false)
	klog.SetOutput(io.Discard)
	_ = os.Setenv("ETCD_CLIENT_DEBUG", "panic") // kubeadm's etcd client would log every retry
}

// joinKubeadm calls kubeadm's etcd package as the phase "control-plane-join etcd" does.
// That package cannot be cancelled.
func joinKubeadm(ctx context.Context, from caller, h *host) (moments, error) {
	m, s := moments{called: time.Now()}, h.address
	cli, err := kubeadmClient(from)
	if err != nil {
		return m, err
	}
	members, err := cli.AddMemberAsLearner(s.Name, s.PeerURL)
	if err != nil {
		return m, err
	}
	m.added = time.Now()
	var initial []string
	for _, e := range members {
		initial = append(initial, e.Name+"="+e.PeerURL)
	}
	if err := h.start(ctx, strings.Join(initial, ",")); err != nil {
		return m, err
	}
	id, err := cli.GetMemberID(s.PeerURL)
	if err != nil {
		return m, err
	}
	err = cli.MemberPromote(id)
	m.promoted = time.Now()
	return m, err
}

// removeKubeadm calls kubeadm's etcd package as the phase "reset remove-etcd-member" does.
func removeKubeadm(_ context.Context, from caller, s *etcdtest.Server) error {
	cli, err := kubeadmClient(from)
	if err != nil {
		return err
	}
	id, err := cli.GetMemberID(s.PeerURL)
	if err != nil {
		return err
	}
	_, err = cli.RemoveMember(id)
	return err
}

// kubeadmClient returns kubeadm's client with the client URLs of the member list.
func kubeadmClient(from caller) (*kubeadmetcd.Client, error) {
	files, _ := from.cluster.Files()
	cli, err := kubeadmetcd.New(from.endpoints, files.CA, files.Cert, files.Key)
	if err != nil {
		return nil, err
	}
	return cli, cli.Sync()
}
