apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# The namespace itself is not a resource here, because "kubectl delete" would then delete the claims too.
namespace: etcd
resources: [cluster.yaml, etcd.yaml, operator.yaml]
# With three or more nodes, enable the next line. README.md explains it under "Nodes".
# patches: [{path: spread.yaml}]
images:
- name: etcd
  newName: gcr.io/etcd-development/etcd
  newTag: v3.7.5 # the operator reads etcd's release from this tag
- name: etcd-operator
  newName: registry.example/etcd-operator
  newTag: "1"
