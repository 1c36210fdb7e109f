package hosts_test

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	operatorDir      = "/root/operator"
	unchangedKubeadm = "/opt/unchanged/kubeadm"
	apiService       = "10.96.0.1" // kubeadm's default
	uncachedDNS      = subnet + "1:5353"

	podNetwork = `{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true,
  "ipam": {"type": "host-local", "subnet": "%s"}}]}`

	// As with kubeadm's settings, the names of the cluster are not cached. All other names are denied instead of forwarded.
	corefile = `(cluster) {
    bind $ADDRESS
    errors
    kubernetes cluster.local in-addr.arpa {
        kubeconfig /etc/kubernetes/admin.conf kubernetes-admin@kubernetes
        ttl 30
    }
}
cluster.local:53 in-addr.arpa:53 {
    import cluster
    # cache 30
}
cluster.local:5353 {
    import cluster
}
.:53 {
    bind $ADDRESS
    template ANY ANY {
        rcode NXDOMAIN
    }
}
`
	storageClass = `apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
`
	localVolume = `---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-%[1]d}
spec:
  storageClassName: local
  accessModes: [ReadWriteOnce]
  capacity: {storage: 8Gi}
  local: {path: /var/volumes/volume-%[1]d}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
`
)

// kubernetesNode boots a cluster of one node, with a pod network, DNS, volumes and the images of examples/operator.
func (s *site) kubernetesNode() *host {
	require.NoError(s.t, os.Mkdir(s.disks+"/volumes", 0o755)) // boot.sh mounts it on each host
	h := s.nodeHost()
	const withoutLease = `: {extraArgs: [{name: leader-elect, value: "false"}]}` + "\n" // a busy machine would lose it
	h.write("/etc/kubeadm.yaml", strings.NewReplacer(
		"nodeRegistration: {", "nodeRegistration: {taints: [], ",
		"kind: ClusterConfiguration\n", "kind: ClusterConfiguration\nscheduler"+withoutLease+"controllerManager"+withoutLease,
	).Replace(h.read("/etc/kubeadm.yaml"))+h.expand("clusterDNS: [$ADDRESS]\n"))
	h.exec("kubeadm init --config /etc/kubeadm.yaml --skip-token-print; install -Dm600 /etc/kubernetes/admin.conf /root/.kube/config", "").succeeds()

	h.write("/etc/Corefile", h.expand(corefile))
	h.run("systemd-run -q -u coredns coredns -conf /etc/Corefile")
	// The node has no kube-proxy, and pods need only the API server's service address.
	h.run("ip addr add " + apiService + "/32 dev lo")
	h.run("systemd-run -q -u api --socket-property=ListenStream=" + apiService + ":443 /lib/systemd/systemd-socket-proxyd " + apiEndpoint)

	h.addVolumes(50)
	h.run("sed -i 's#newName: .*/#newName: " + imageRepository + "/#; s#newTag: v[^ ]*#newTag: v" + etcdRelease + "#' " + operatorDir + "/deploy/kustomization.yaml")
	h.run("sed -i 's#image: .*#image: " + imageRepository + "/pause:1#' " + operatorDir + "/check-claim.yaml")
	return h
}

// workerNode adds a node to the cluster of kubernetesNode.
func (s *site) workerNode() *host {
	h := s.nodeHost()
	h.exec("sed -i /^controlPlane/d /etc/kubeadm.yaml; kubeadm join --config /etc/kubeadm.yaml", "").succeeds()
	s.hosts[0].run("kubectl wait node/" + h.name + " --for=condition=Ready --timeout=5m")
	return h
}

// nodeHost boots a host with kubeadm's configuration and its part of the pod network.
func (s *site) nodeHost() *host {
	h := s.bareHost()
	h.run("ln -sf " + unchangedKubeadm + " /usr/local/bin; cp /usr/bin/etcdctl /usr/local/bin")
	h.prepareKubeadm()
	h.write("/etc/cni/net.d/pods.conflist", fmt.Sprintf(podNetwork, h.podSubnet()))
	s.ip("route add %s via %s", h.podSubnet(), h.address)
	s.routePods()
	return h
}

func (h *host) podSubnet() string { return fmt.Sprintf("10.78.%d.0/24", h.number) }

// routePods connects each running node to the other nodes' pods and to the API server. A power cut deletes a node's routes.
func (s *site) routePods() {
	for _, from := range s.hosts {
		for _, to := range s.hosts {
			if from == to || from.init == nil {
				continue
			}
			from.exec("ip route replace "+to.podSubnet()+" via "+to.address, "").succeeds()
			if to.number == 1 {
				from.exec("ip route replace "+apiService+" via "+to.address, "").succeeds()
			}
		}
	}
}

// addVolumes creates volumes that each serve one claim, and are never used again.
func (h *host) addVolumes(count int) {
	objects := []string{storageClass}
	for i := range count {
		objects = append(objects, fmt.Sprintf(localVolume, i+1))
	}
	h.exec(fmt.Sprintf("mkdir -p /var/volumes/volume-{1..%d}; kubectl create -f -", count), strings.Join(objects, "")).succeeds()
}

const kubernetesTrialHelp = `The node is ready. Each line of input runs on it as a shell script, for at most six minutes.
Scripts start in a copy of examples/operator. The images exist, and deploy/kustomization.yaml names them.
The volumes are in /var/volumes. Only headless Services work. The end of the input removes all nodes.
The line "new node" adds host2, host3 and so on. "host2 off" and "host2 on" cut and restore the power of an added node.`

// TestKubernetesTrial is the entry point of "bash .ci/hosts cluster".
func TestKubernetesTrial(t *testing.T) {
	if !*trial {
		t.Skip("run bash .ci/hosts cluster")
	}
	onSite(t, operator, func(s *site) {
		s.kubernetesNode()
		fmt.Println(kubernetesTrialHelp)
		script := ""
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			script += lines.Text() + "\n"
			if !strings.HasSuffix(lines.Text(), `\`) {
				s.runKubernetesTrialCommand(strings.TrimSpace(script))
				s.logf("done")
				script = ""
			}
		}
	})
}

func (s *site) runKubernetesTrialCommand(script string) {
	if script == "new node" {
		s.workerNode()
		return
	}
	for _, worker := range s.hosts[1:] {
		if command, found := strings.CutPrefix(script, worker.name+" "); found {
			worker.runTrialCommand(command)
			s.routePods()
			return
		}
	}
	s.hosts[0].try("cd " + operatorDir + "; " + script)
}
