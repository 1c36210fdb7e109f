apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: etcd
    image: test.invalid/etcd:$RELEASE
    command:
    - etcd
    - $FLAGS
    volumeMounts:
    - {name: data, mountPath: /var/lib/etcd}
    - {name: pki, mountPath: /etc/kubernetes/pki/etcd}
  volumes:
  - name: data
    hostPath: {path: /var/lib/etcd, type: DirectoryOrCreate}
  - name: pki
    hostPath: {path: /etc/kubernetes/pki/etcd}
