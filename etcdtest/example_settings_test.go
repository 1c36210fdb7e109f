package etcdtest_test

import (
	"errors"
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// A voter with IPv6, and a joiner without.
func ExampleWithHost() {
	t := newT() // in a test, use its *testing.T
	defer t.end()
	cluster := etcdtest.Start(t, 1, etcdtest.WithHost("::1"))
	node := cluster.NewServer("node-2", etcdtest.WithHost("127.0.0.1"))
	fmt.Println(strings.HasPrefix(cluster.Servers()[0].PeerURL, "http://[::1]:"))
	fmt.Println(strings.HasPrefix(node.PeerURL, "http://127.0.0.1:"))
}

// Every voter advertises an unreachable client URL before its real one.
func ExampleWithClientURLs() {
	t := newT() // in a test, use its *testing.T
	defer t.end()
	dead := etcdtest.NewLink(t, "")
	dead.Refuse() // or Drop, for a URL that hangs
	cluster := etcdtest.Start(t, 1, etcdtest.WithClientURLs(func(own string) []string {
		return []string{dead.URL(), own}
	}))
	list, err := cluster.Client().MemberList(t.Context())
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(len(list.Members[0].ClientURLs), "client URLs in the list")
	// Output: 2 client URLs in the list
}

// One of three voters advertises localhost instead of 127.0.0.1.
func ExampleForVoter() {
	t := newT() // in a test, use its *testing.T
	defer t.end()
	cluster := etcdtest.Start(t, 3, etcdtest.ForVoter(2,
		etcdtest.WithPeerURLs(func(own string) []string {
			return []string{strings.Replace(own, "127.0.0.1", "localhost", 1)}
		})))
	for _, s := range cluster.Servers() {
		fmt.Println(s.Name, strings.Contains(s.PeerURLs()[0], "localhost"))
	}
	// Output:
	// voter-1 false
	// voter-2 true
	// voter-3 false
}

// The voters use plain HTTP, and the joiner uses TLS on its peer port.
func ExampleWithSchemes() {
	t := newT() // in a test, use its *testing.T
	defer t.end()
	cluster := etcdtest.Start(t, 1)
	node := cluster.NewServer("node-2", etcdtest.WithSchemes("http", "https"))
	scheme, _, _ := strings.Cut(node.PeerURL, ":")
	fmt.Println(scheme)
	// Output: https
}

// Raise and clear a CORRUPT alarm.
func ExampleCluster_RaiseAlarm() {
	t := newT() // in a test, use its *testing.T
	defer t.end()
	cluster := etcdtest.Start(t, 1)
	cluster.RaiseAlarm(cluster.Servers()[0], pb.AlarmType_CORRUPT)
	_, err := cluster.Client().Put(t.Context(), "k", "v")
	fmt.Println(errors.Is(err, rpctypes.ErrCorrupt), cluster.Alarms()[0].Alarm)

	cluster.ClearAlarms()
	_, err = cluster.Client().Put(t.Context(), "k", "v")
	fmt.Println(err)
	// Output:
	// true CORRUPT
	// <nil>
}

// A cluster whose database is full.
func ExampleWithQuota() {
	t := newT() // in a test, use its *testing.T
	defer t.end()
	cluster := etcdtest.Start(t, 1, etcdtest.WithQuota(4<<20))
	cluster.FillQuota()
	_, err := cluster.Client().Put(t.Context(), "k", "v")
	fmt.Println(errors.Is(err, rpctypes.ErrNoSpace), cluster.Alarms()[0].Alarm)
	// Output: true NOSPACE
}

// Servers do not inherit the test's proxy variables. WithEnv sets them explicitly.
func ExampleWithEnv() {
	t := newT() // in a test, use its *testing.T
	defer t.end()
	cluster := etcdtest.Start(t, 1, etcdtest.WithVersion("3.7.5"),
		etcdtest.WithEnv("HTTPS_PROXY=http://127.0.0.1:1", "NO_PROXY="))
	fmt.Println(cluster.Servers()[0].Running())
	// Output: true
}
