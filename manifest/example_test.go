package manifest_test

import (
	"errors"
	"fmt"
	"log"
	"strings"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// A Start hook of your own gets etcd's flags from a Spec.
func ExampleSpec_Args() {
	spec := manifest.Spec{
		Version:   version.MustParse("3.7.3"),
		ClientTLS: manifest.TLS{CertFile: "/pki/server.crt", KeyFile: "/pki/server.key", TrustedCAFile: "/pki/ca.crt"},
		PeerTLS:   manifest.TLS{CertFile: "/pki/peer.crt", KeyFile: "/pki/peer.key", TrustedCAFile: "/pki/ca.crt"},
		Settings:  map[string]string{"quota-backend-bytes": "8589934592", "compact-hash-check-enabled": "true"},
	}
	start := member.StartSpec{ // a join passes this to its Start hook
		Name:           "cp-2",
		PeerURLs:       []string{"https://10.0.0.2:2380"},
		InitialCluster: "cp-1=https://10.0.0.1:2380,cp-2=https://10.0.0.2:2380",
	}
	spec, err := spec.For(start)
	if err != nil {
		log.Fatal(err)
	}
	args, err := spec.Args()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(strings.Join(args, "\n"))
	// Output:
	// --advertise-client-urls=https://10.0.0.2:2379
	// --cert-file=/pki/server.crt
	// --client-cert-auth=true
	// --data-dir=/var/lib/etcd
	// --feature-gates=CompactHashCheck=true,InitialCorruptCheck=true
	// --initial-advertise-peer-urls=https://10.0.0.2:2380
	// --initial-cluster=cp-1=https://10.0.0.1:2380,cp-2=https://10.0.0.2:2380
	// --initial-cluster-state=existing
	// --key-file=/pki/server.key
	// --listen-client-urls=https://127.0.0.1:2379,https://10.0.0.2:2379
	// --listen-metrics-urls=http://127.0.0.1:2381
	// --listen-peer-urls=https://10.0.0.2:2380
	// --name=cp-2
	// --peer-cert-file=/pki/peer.crt
	// --peer-client-cert-auth=true
	// --peer-key-file=/pki/peer.key
	// --peer-trusted-ca-file=/pki/ca.crt
	// --quota-backend-bytes=8589934592
	// --snapshot-count=10000
	// --trusted-ca-file=/pki/ca.crt
	// --watch-progress-notify-interval=5s
}

// The error of an invalid Spec lists all its faults.
func ExampleFaults() {
	spec := manifest.Spec{
		Version:  version.MustParse("3.5.35"),
		Settings: map[string]string{"max-learners": "2", "experimental-corrupt-check-time": "5"},
	}
	start := member.StartSpec{ // a join passes this to its Start hook
		Name:           "cp-2",
		PeerURLs:       []string{"https://10.0.0.2:2380"},
		InitialCluster: "cp-1=https://10.0.0.1:2380,cp-2=https://10.0.0.2:2380",
	}
	_, err := spec.For(start)
	if faults, ok := errors.AsType[manifest.Faults](err); ok {
		for _, fault := range faults {
			fmt.Println(fault)
		}
	}
	// Output:
	// Settings["experimental-corrupt-check-time"]: is a former name: use corrupt-check-time
	// Settings["max-learners"]: etcd 3.5.35 has no max-learners: it exists in 3.6.0-rc.3+ as --max-learners
	// ListenPeerURLs[0]: is https, which needs a certificate: set PeerTLS.CertFile and PeerTLS.KeyFile; the client port is open to all clients unless you also set ClientTLS.CertFile, ClientTLS.KeyFile and ClientTLS.TrustedCAFile
}

// Edit adapts a copied static pod to the joining member, and keeps its comments.
func ExampleEdit() {
	const file = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  containers:
  - name: etcd
    command:
    - etcd
    - --auto-tls
    - --peer-auto-tls
    - "--name=cp-9"  # set by hand
    - --initial-advertise-peer-urls=https://10.0.0.9:2380
    - --initial-cluster=cp-9=https://10.0.0.9:2380
`
	start := member.StartSpec{ // a join passes this to its Start hook
		Name:           "cp-2",
		PeerURLs:       []string{"https://10.0.0.2:2380"},
		InitialCluster: "cp-1=https://10.0.0.1:2380,cp-2=https://10.0.0.2:2380",
	}
	edited, err := manifest.Edit(manifest.StaticPod, "etcd.yaml", []byte(file), manifest.Identity(start))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Print(string(edited))
	// Output:
	// apiVersion: v1
	// kind: Pod
	// metadata: {name: etcd, namespace: kube-system}
	// spec:
	//   containers:
	//   - name: etcd
	//     command:
	//     - etcd
	//     - --auto-tls
	//     - --peer-auto-tls
	//     - "--name=cp-2"  # set by hand
	//     - --initial-advertise-peer-urls=https://10.0.0.2:2380
	//     - --initial-cluster=cp-1=https://10.0.0.1:2380,cp-2=https://10.0.0.2:2380
	//     - --initial-cluster-state=existing
	//     - --listen-client-urls=https://127.0.0.1:2379,https://10.0.0.2:2379
	//     - --listen-peer-urls=https://10.0.0.2:2380
	//     - --advertise-client-urls=https://10.0.0.2:2379
}

// Migrate prepares an environment file for an upgrade of etcd.
func ExampleMigrate() {
	const file = `ETCD_NAME=cp-1
ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=true
ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME=1h
ETCD_ENABLE_V2=false
`
	to := manifest.Migration{To: version.MustParse("3.7.3")}
	migrated, changes, err := manifest.Migrate(manifest.Environment, "etcd.env", []byte(file), to)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Print(string(migrated))
	for _, c := range changes {
		fmt.Printf("%s: %s\n", c.Setting, c.Why)
	}
	// Output:
	// ETCD_NAME=cp-1
	// ETCD_FEATURE_GATES=InitialCorruptCheck=true
	// ETCD_CORRUPT_CHECK_TIME=1h
	// initial-corrupt-check: since 3.6.0 it is a feature gate
	// corrupt-check-time: etcd 3.7.3 uses this name for the setting
	// enable-v2: etcd 3.7.3 does not support this setting in this file: it exists in 3.4 to 3.5 as --enable-v2
}

// Read returns the settings of a config file, and the content that a Spec cannot hold.
func ExampleRead() {
	const file = `name: cp-1
data-dir: /var/lib/etcd
watch-progress-notify-interval: 5000000000
client-transport-security: {cert-file: /pki/server.crt, key-file: /pki/server.key}
my-own: {a: 1}
`
	r, err := manifest.Read(manifest.ConfigFile, "etcd.yaml", []byte(file))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("name:", r.Spec.Name)
	fmt.Println("certificate:", r.Spec.ClientTLS.CertFile)
	fmt.Println("settings:", r.Spec.Settings)
	for _, u := range r.Unplaced {
		fmt.Println(u)
	}
	// Output:
	// name: cp-1
	// certificate: /pki/server.crt
	// settings: map[watch-progress-notify-interval:5s]
	// line 5: my-own: is an unknown key, which etcd ignores
}
