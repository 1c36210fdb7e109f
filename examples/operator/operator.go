package main

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	appsclient "k8s.io/client-go/kubernetes/typed/apps/v1"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// The operator polls, because Kubernetes has no event for a change inside etcd.
const (
	busyInterval = 500 * time.Millisecond
	idleInterval = 2 * time.Second
	passTimeout  = time.Minute
)

type operator struct {
	namespace  string
	configMaps coreclient.ConfigMapInterface
	pods       coreclient.PodInterface
	claims     coreclient.PersistentVolumeClaimInterface
	sets       appsclient.StatefulSetInterface
}

func newOperator(kube kubernetes.Interface, namespace string) *operator {
	return &operator{
		namespace:  namespace,
		configMaps: kube.CoreV1().ConfigMaps(namespace),
		pods:       kube.CoreV1().Pods(namespace),
		claims:     kube.CoreV1().PersistentVolumeClaims(namespace),
		sets:       kube.AppsV1().StatefulSets(namespace),
	}
}

func (o *operator) names(podName string) names { return names{name: podName, namespace: o.namespace} }

func (o *operator) run(ctx context.Context) {
	for ctx.Err() == nil {
		result, err := o.reconcile(ctx)
		if err != nil {
			slog.Error("the status is not up to date", "error", err)
		}
		switch result {
		case reasonStarting, reasonScaling, reasonUpdating:
			time.Sleep(busyInterval)
		default:
			time.Sleep(idleInterval)
		}
	}
}

func (o *operator) reconcile(ctx context.Context) (reason, error) {
	object, err := o.configMaps.Get(ctx, statusName, meta.GetOptions{})
	if err != nil {
		return reasonError, readError(err)
	}
	began := time.Now()
	result := o.pass(ctx, parseMemory(object.Data))
	result.memory = result.memory.paused(began, time.Now())
	return result.reason, o.writeStatus(ctx, object, result)
}

// pass reads, decides, and makes one change.
func (o *operator) pass(ctx context.Context, before memory) status {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	w, err := o.readKubernetes(ctx)
	if err != nil {
		return status{ready: "unknown", reason: reasonError, message: err.Error(), memory: before.withoutTimers()}
	}
	w.clusterID = before.ClusterID
	etcd, err := dial(w)
	if err == nil {
		defer etcd.Close()
		err = w.readEtcd(ctx, etcd)
	}
	w.etcdErr = err
	return o.decideAndApply(ctx, w, etcd, before)
}

// decideAndApply chooses the next change, makes it, and returns the status.
func (o *operator) decideAndApply(ctx context.Context, w *world, etcd cluster.Client, before memory) status {
	p := decide(w)
	result := statusOf(w, p, before)
	var err error
	if p.action == changeMembers || p.action == keepMembers {
		result.memory.Pods, err = o.reconcileMembers(ctx, w, etcd, p, before)
	} else {
		err = o.apply(ctx, w, etcd, p)
	}
	if w.inputErr == nil {
		err = cmp.Or(err, o.refreshUnreadyPods(ctx, w))
	}
	if err != nil {
		result.reason, result.message = reasonError, err.Error()
	}
	return result
}
