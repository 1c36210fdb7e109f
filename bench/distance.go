package main

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/member"
)

const roundTrip = 100 * time.Millisecond

// The parts of the scenario with distance.
const (
	distantSecond  = "round trip 100 ms, 1 to 2 members"
	distantThird   = "round trip 100 ms, 2 to 3 members"
	distantRemoval = "round trip 100 ms, 3 to 2 members"
)

const removalTime = "time until it is removed"

// removals holds the methods that remove a member. The safe oracle has none.
var removals = map[string]func(context.Context, caller, *etcdtest.Server) error{
	ours.name:    removeWithLibrary,
	kubeadm.name: removeKubeadm,
}

// runDistance grows a cluster to three members, and removes the third. Each member has its own site,
// and each call runs on the host of the member that it adds or removes.
func runDistance(b *bench) {
	for round := range b.rounds(1, 5) {
		for _, w := range inTurn(round, compared...) {
			b.apart(func(b *bench) { b.growAtDistance(w) })
		}
	}
}

func (b *bench) growAtDistance(w method) {
	sites := b.startSites()
	second, third := sites.newServer("second"), sites.newServer("third")
	if b.joinFrom(distantSecond, w, sites.callerOn(second), b.newHost(sites.Cluster, second)).failed {
		return
	}
	sites.voters = append(sites.voters, second)
	if b.joinFrom(distantThird, w, sites.callerOn(third), b.newHost(sites.Cluster, third)).failed {
		return
	}
	sites.voters = append(sites.voters, third)
	if remove := removals[w.name]; remove != nil {
		from, began := sites.callerOn(third), time.Now()
		if err := remove(b.Context(), from, third); err != nil {
			b.lost(distantRemoval, w, err)
			return
		}
		b.result.add(distantRemoval, removalTime, "ms", w, ms(time.Since(began)))
	}
}

// sites is a cluster with mutual TLS and a delayed link in front of each port.
type sites struct {
	*etcdtest.Cluster
	voters      []*etcdtest.Server
	clientLinks map[string]*etcdtest.Link // by Server.ClientURL
}

func (b *bench) startSites() *sites {
	s := &sites{clientLinks: map[string]*etcdtest.Link{}}
	behindLink := etcdtest.WithClientURLs(func(own string) []string {
		s.clientLinks[own] = etcdtest.NewLink(b, own)
		return []string{s.clientLinks[own].URL()}
	})
	s.Cluster = b.startToReuse(1, etcdtest.WithTLS(), etcdtest.WithLinks(), behindLink)
	s.voters = s.Servers()
	s.voters[0].Link().Delay(roundTrip / 2)
	return s
}

func (s *sites) newServer(name string) *etcdtest.Server {
	host := s.NewServer(name)
	host.Link().Delay(roundTrip / 2)
	host.ClientURLs() // creates its link
	return host
}

// callerOn returns a caller without open connections. It reaches the ports of host without a delay.
func (s *sites) callerOn(host *etcdtest.Server) caller {
	time.Sleep(time.Second) // the members complete their connections after the previous change
	var endpoints []string
	for _, v := range s.voters {
		s.clientLinks[v.ClientURL].Delay(roundTrip / 2)
		endpoints = append(endpoints, v.ClientURLs()...)
	}
	s.clientLinks[host.ClientURL].Delay(0)
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == host.Link().Addr() {
			address = strings.TrimPrefix(host.ListenPeerURL, "https://")
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	web := func(config *tls.Config) *http.Client {
		return &http.Client{Timeout: 20 * roundTrip, Transport: &http.Transport{TLSClientConfig: config}}
	}
	return caller{
		cluster:     s.Cluster,
		endpoints:   endpoints,
		etcd:        s.ClientAt(endpoints...),
		config:      cluster.ClientConfig{ClientTLS: s.ClientTLS(), PeerTLS: s.PeerTLS(), Dialer: dial},
		peerPorts:   web(s.PeerTLS()),
		clientPorts: web(s.ClientTLS()),
	}
}

// removeWithLibrary looks up the member's ID, as kubeadm does, and removes that member.
func removeWithLibrary(ctx context.Context, from caller, s *etcdtest.Server) error {
	client := cluster.NewClient(from.etcd, from.config)
	defer client.Close()
	list, err := client.List(ctx, cluster.Target{})
	if err != nil {
		return err
	}
	var id cluster.ID
	for _, m := range list.Members {
		if m.Name == s.Name {
			id = m.ID
		}
	}
	return member.Remove(ctx, client, id, member.Config{})
}
