package etcdtest

import (
	"errors"
	"syscall"

	"go.etcd.io/etcd/client/pkg/v3/transport"

	"github.com/etcdjoin/etcdjoin/etcdtest/internal/inprocess"
)

// embedded is one run of a server inside this process.
type embedded struct{ inprocess.Server }

// startEmbedded starts the server with the settings that [Server.flags] gives to a process.
func (s *Server) startEmbedded(how start) (run, error) {
	if len(how.args) > 0 {
		return nil, errors.New("an embedded server takes no flags")
	}
	client, peer := s.c.Files()
	server, err := inprocess.Start(inprocess.Settings{
		Name: s.Name, Dir: s.Dir,
		InitialCluster: how.initial, ClusterState: how.state, ClusterToken: s.c.token,
		ListenPeerURL: s.ListenPeerURL, ListenClientURL: s.ClientURL, MetricsURL: s.MetricsURL,
		AdvertisePeerURLs: s.peerURLs(), AdvertiseClientURLs: s.clientURLs(),
		ClientTLS: tlsInfo(s.set.clientScheme, client), PeerTLS: tlsInfo(s.set.peerScheme, peer),
		Quota: s.set.quota, Election: s.set.election, Fsync: s.set.fsync, BcryptCost: bcryptCost,
		Changes: s.set.changes, Log: &s.log, AwaitFree: awaitFree,
	})
	if err != nil {
		return nil, err
	}
	return embedded{server}, nil
}

func tlsInfo(scheme string, f TLSFiles) transport.TLSInfo {
	if scheme != "https" {
		return transport.TLSInfo{}
	}
	return transport.TLSInfo{TrustedCAFile: f.CA, CertFile: f.Cert, KeyFile: f.Key, ClientCertAuth: true}
}

func (r embedded) stop()                  { r.Stop() }
func (r embedded) kill()                  { r.Kill() }
func (r embedded) ended() <-chan struct{} { return r.Done() }

func (r embedded) signal(syscall.Signal) error {
	return errors.New("an embedded server cannot receive signals: use WithVersion")
}

func (r embedded) result() (int, error) {
	if err := r.Err(); err != nil {
		return 1, err
	}
	return 0, nil
}
