package network_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/rpc"
	"net/rpc/jsonrpc"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	library "github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

const (
	installerVar    = "ETCDJOIN_INSTALLER_OF" // the path of etcd, if this program is a host's installer
	installerSocket = "installer.sock"
)

// The test program also runs on each host, as that host's installer. When its input is closed, it exits
// and the kernel kills its etcd, as in a power cut.
func init() {
	program := os.Getenv(installerVar)
	if program == "" {
		return
	}
	_ = os.Remove(installerSocket)
	listener, err := new(net.ListenConfig).Listen(context.Background(), "unix", installerSocket)
	etcd := &manifest.Process{Program: program, Log: "etcd.log", EndWithParent: true, StopWithin: 2 * time.Second}
	if err := errors.Join(err, rpc.RegisterName("Installer", &installer{etcd})); err != nil {
		panic(err)
	}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go jsonrpc.ServeConn(conn)
		}
	}()
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(0)
}

type installer struct{ etcd *manifest.Process }

// memberSettings holds what an installer knows about a member.
type memberSettings struct {
	Name, Dir, Release                     string
	Peer, ListenPeer, Client, ListenClient []string
	Metrics                                []string
	ClientTLS, PeerTLS                     manifest.TLS
	Settings                               map[string]string
	Without                                []string
	Defaults                               bool // the Spec derives the URLs that are omitted
}

// request and reply are aliases, because net/rpc accepts no unexported named types.
type (
	request = struct {
		Verb   string
		Member memberSettings
		Remote bool // Member runs on another host
		Dial   library.DialConfig
		ID     cluster.ID
		Accept []string // Config.AcceptHazards
		Start  member.StartSpec
		Dirs   []string // of the hosts behind the Service
		Within time.Duration
	}
	reply = struct {
		Err              string
		Warnings, Events []string
		IDs              map[string]cluster.ID
		Leader           string
		Keys             []string
	}
)

// send passes a request to the installer that runs in dir.
func send(dir string, r request) (got reply) {
	folder, err := os.Open(dir)
	if err != nil {
		return reply{Err: err.Error()}
	}
	defer folder.Close()
	client, err := jsonrpc.Dial("unix", fmt.Sprintf("/proc/self/fd/%d/%s", folder.Fd(), installerSocket)) // dir can be too long for a socket
	if err == nil {
		err = errors.Join(client.Call("Installer.Do", r, &got), client.Close())
	}
	if err != nil {
		got.Err = err.Error()
	}
	return got
}

func (i *installer) Do(r request, got *reply) error {
	ctx, cancel := context.WithTimeout(context.Background(), r.Within)
	defer cancel()
	config := i.hooks(r)
	config.ReadWithin = 2 * time.Second // the machine may be busy
	config.AcceptHazards = r.Accept
	config.Observe = recordEvents(got)
	if err := perform(ctx, r, config, got); err != nil {
		got.Err = err.Error()
	}
	return nil
}

func recordEvents(got *reply) func(member.Event) {
	began := time.Now()
	var mu sync.Mutex
	return func(e member.Event) {
		mu.Lock()
		defer mu.Unlock()
		if e.Kind == member.Warned || e.Kind == member.OneWay {
			got.Warnings = append(got.Warnings, e.Text)
		}
		got.Events = append(got.Events, fmt.Sprintf("%5.1fs %s: %s", time.Since(began).Seconds(), e.Kind, e.Text))
	}
}

// hooks returns the ready-made hooks with only the deployment's settings, or a remote call of those on the member's host.
func (i *installer) hooks(r request) member.Config {
	m := r.Member
	spec := manifest.Spec{
		Version: version.MustParse(m.Release), DataDir: filepath.Join(m.Dir, "data"), Settings: m.Settings,
		ListenPeerURLs: m.ListenPeer, AdvertiseClientURLs: m.Client, ListenClientURLs: m.ListenClient, MetricsURLs: m.Metrics,
		ClientTLS: m.ClientTLS, PeerTLS: m.PeerTLS, Bare: !m.Defaults, Without: m.Without,
	}
	if !r.Remote {
		return spec.Process(filepath.Join(m.Dir, "etcd.yaml"), i.etcd)
	}
	return member.Config{ServerVersion: spec.Version, Start: func(_ context.Context, start member.StartSpec) error {
		if got := send(m.Dir, request{Verb: "start", Member: m, Start: start, Within: r.Within}); got.Err != "" {
			return errors.New(got.Err)
		}
		return nil
	}}
}

func perform(ctx context.Context, r request, config member.Config, got *reply) error {
	switch r.Verb {
	case "found":
		_, err := manifest.Founding{Name: r.Member.Name, PeerURLs: r.Member.Peer}.Ensure(ctx, config)
		return err
	case "start":
		return config.CallStart(ctx, r.Start)
	case "write":
		return startWriter(r)
	case "serve":
		return startService(ctx, r.Dirs)
	case "enable auth", "keys", "list":
		return useEtcdClient(ctx, r, got)
	case "boot":
		if !r.Member.PeerTLS.Auto {
			break
		}
		anonymous := r // auto-TLS needs cluster.NewClient, whose comment has this order
		anonymous.Dial.Username, anonymous.Dial.Password = "", ""
		if err := useLibrary(ctx, anonymous, config, got); r.Dial.Username == "" || !errors.Is(err, cluster.ErrDenied) {
			return err
		}
	case "rejoin":
		config.Rejoin = true
	case "learn":
		config.ReturnAt = member.CaughtUp
	}
	return useLibrary(ctx, r, config, got)
}

func useLibrary(ctx context.Context, r request, config member.Config, got *reply) error {
	client, closeClient, err := dialLibrary(r)
	if err != nil {
		return err
	}
	defer closeClient()
	joiner, err := learner.NewJoiner(client, r.Member.Name, config)
	if err != nil {
		return err
	}
	switch peerURLs := strings.Join(r.Member.Peer, ","); r.Verb {
	case "replace":
		_, err = joiner.Replace(ctx, r.ID, peerURLs)
	case "restart":
		_, err = joiner.Restart(ctx, peerURLs)
	case "remove":
		err = member.Remove(ctx, client, r.ID, config)
	case "leave":
		err = member.Leave(ctx, client, r.ID, config)
	case "move":
		_, err = member.MoveLeader(ctx, client, r.ID, config)
	case "ailing":
		var s cluster.Snapshot
		s, err = cluster.AwaitHealth(ctx, client)
		got.Warnings = s.Unused
		err = errors.Join(append(s.Ailing(), err)...)
	default:
		_, err = joiner.Join(ctx, peerURLs)
	}
	return err
}

func dialLibrary(r request) (_ cluster.Client, closeClient func(), _ error) {
	if !r.Member.PeerTLS.Auto {
		client, err := library.Dial(r.Dial)
		return client, client.Close, err
	}
	etcd, err := dialEtcd(r) // DialConfig cannot skip the verification
	if err != nil {
		return nil, nil, err
	}
	unverified := &tls.Config{InsecureSkipVerify: true}
	return cluster.NewClient(etcd, cluster.ClientConfig{ClientTLS: unverified, PeerTLS: unverified}), func() { _ = etcd.Close() }, nil
}
