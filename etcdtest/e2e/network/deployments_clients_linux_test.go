package network_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// This file has the programs that run on a deployment's hosts without the library.

const (
	acknowledgedFile = "acknowledged"
	rootPassword     = "secret"
)

func dialEtcd(r request) (_ *clientv3.Client, err error) {
	d := r.Dial
	config := clientv3.Config{Endpoints: d.Endpoints, Username: d.Username, Password: d.Password, Logger: zap.NewNop()}
	if d.Username != "" {
		config.DialTimeout = 10 * time.Second
	}
	switch f := d.ClientTLS; {
	case r.Member.ClientTLS.Auto:
		config.TLS = &tls.Config{InsecureSkipVerify: true}
	case f.TrustedCAFile != "":
		config.TLS, err = transport.TLSInfo{TrustedCAFile: f.TrustedCAFile, CertFile: f.CertFile, KeyFile: f.KeyFile}.ClientConfig()
		if err != nil {
			return nil, err
		}
	}
	return clientv3.New(config)
}

// useEtcdClient prepares or inspects the cluster.
func useEtcdClient(ctx context.Context, r request, got *reply) error {
	etcd, err := dialEtcd(r)
	if err != nil {
		return err
	}
	defer etcd.Close()
	switch r.Verb {
	case "enable auth":
		_, userErr := etcd.UserAdd(ctx, "root", rootPassword)
		_, roleErr := etcd.UserGrantRole(ctx, "root", "root")
		_, err := etcd.AuthEnable(ctx)
		return errors.Join(userErr, roleErr, err)
	case "keys":
		return readKeys(ctx, etcd, got)
	}
	return readMembers(ctx, etcd, got)
}

func readKeys(ctx context.Context, etcd *clientv3.Client, got *reply) error {
	stored, err := etcd.Get(ctx, "node-", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return err
	}
	for _, kv := range stored.Kvs {
		got.Keys = append(got.Keys, string(kv.Key))
	}
	return nil
}

func readMembers(ctx context.Context, etcd *clientv3.Client, got *reply) error {
	list, err := etcd.MemberList(ctx)
	if err != nil {
		return err
	}
	status, err := etcd.Status(ctx, etcd.Endpoints()[0])
	if err != nil {
		return err
	}
	got.IDs = map[string]cluster.ID{}
	for _, m := range list.Members {
		got.IDs[m.Name] = cluster.ID(m.ID)
		if m.ID == status.Leader {
			got.Leader = m.Name
		}
	}
	return nil
}

// startWriter writes to this host's member until the program exits, and records each acknowledged key.
func startWriter(r request) error {
	acknowledged, err := os.OpenFile(acknowledgedFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	go func() {
		for ; ; time.Sleep(500 * time.Millisecond) {
			writeUntilError(r, acknowledged)
		}
	}()
	return nil
}

func writeUntilError(r request, acknowledged io.Writer) {
	client, err := dialEtcd(r)
	if err != nil {
		return
	}
	defer client.Close()
	for ; ; time.Sleep(400 * time.Millisecond) {
		key := fmt.Sprint(r.Member.Name, "/", time.Now().UnixMilli())
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		_, err := client.Put(ctx, key, "")
		cancel()
		if err != nil {
			return
		}
		_, _ = fmt.Fprintln(acknowledged, key)
	}
}

// startService imitates a Kubernetes Service. It passes each connection to the next member that is ready, which
// here means that it has recently acknowledged a write.
func startService(ctx context.Context, dirs []string) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", ":2379")
	if err != nil {
		return err
	}
	last := 0
	dialNext := func() net.Conn {
		for range dirs {
			last = (last + 1) % len(dirs)
			info, err := os.Stat(filepath.Join(dirs[last], acknowledgedFile))
			if err != nil || info.Size() == 0 || time.Since(info.ModTime()) > 10*time.Second {
				continue
			}
			if out, err := new(net.Dialer).DialContext(context.Background(), "tcp", fmt.Sprintf("192.0.2.%d:2379", last+1)); err == nil {
				return out
			}
		}
		return nil
	}
	go func() {
		for in, err := listener.Accept(); err == nil; in, err = listener.Accept() {
			if out := dialNext(); out != nil {
				go forward(in, out)
				go forward(out, in)
			} else {
				_ = in.Close()
			}
		}
	}()
	return nil
}

func forward(to, from net.Conn) {
	_, _ = io.Copy(to, from)
	_ = to.Close()
}
