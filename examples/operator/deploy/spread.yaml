# With only the preference in etcd.yaml, a drain can leave two voters on one node.
# This rule keeps the evicted pod pending instead. kustomization.yaml has the line that enables it.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
spec:
  template:
    spec:
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: DoNotSchedule
        labelSelector:
          matchLabels: {app: etcd}
