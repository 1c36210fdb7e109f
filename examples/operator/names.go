package main

import (
	"fmt"

	"github.com/etcdjoin/etcdjoin/examples/controller"
)

// These names must match the files in deploy.
const (
	setName       = "etcd" // of the StatefulSet and its Service
	podSelector   = "app=etcd"
	containerName = "etcd"
	sidecarName   = "key"
	inputName     = "etcd-cluster"
	keysName      = "etcd-keys"
	statusName    = "etcd-status"
	leaseName     = "etcd-operator"

	keysDir        = "/keys"
	dataDir        = "/data/etcd"
	memberTLSDir   = "/tls/member"
	operatorTLSDir = "/tls/operator"
)

const (
	claimLabel         = "etcdjoin/data"
	settingsAnnotation = "etcdjoin/settings"
	keyAnnotation      = "etcdjoin/key-written"
)

// names has the names and URLs of one pod.
type names struct{ name, namespace string }

func namesOf(namespace string, ordinal int) names {
	return names{name: fmt.Sprint(setName, "-", ordinal), namespace: namespace}
}

func (n names) claimName() string  { return "data-" + n.name }
func (n names) domain() string     { return setName + "." + n.namespace + ".svc" }
func (n names) host() string       { return n.name + "." + n.domain() }
func (n names) clientURL() string  { return "https://" + n.host() + ":2379" }
func (n names) peerURL() string    { return "https://" + n.host() + ":2380" }
func (n names) metricsURL() string { return "http://" + n.host() + ":2381" }

func (n names) member() controller.Member {
	return controller.Member{Name: n.name, PeerURL: n.peerURL()}
}
