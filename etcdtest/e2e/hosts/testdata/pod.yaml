# A pod that an administrator has written. The data has different paths on the host and in the pod.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
spec:
  hostNetwork: true
  containers:
  - name: etcd
    image: test.invalid/etcd:$RELEASE
    command:
    - etcd
    - --data-dir=/data
    - --advertise-client-urls=https://0.0.0.0:2379
    - --listen-client-urls=https://0.0.0.0:2379
    - --listen-peer-urls=https://$ADDRESS:2380
    - --listen-metrics-urls=http://127.0.0.1:2381
    - --cert-file=/pki/peer.crt
    - --key-file=/pki/peer.key
    - --trusted-ca-file=/pki/ca.crt
    - --peer-cert-file=/pki/peer.crt
    - --peer-key-file=/pki/peer.key
    - --peer-trusted-ca-file=/pki/ca.crt
    startupProbe: # as in kubeadm
      failureThreshold: 24
      periodSeconds: 10
      httpGet: {host: 127.0.0.1, port: 2381, path: /readyz}
    volumeMounts:
    - {name: data, mountPath: /data}
    - {name: pki, mountPath: /pki}
  volumes:
  - name: data
    hostPath: {path: /var/lib/etcd, type: DirectoryOrCreate}
  - name: pki
    hostPath: {path: /etc/kubernetes/pki/etcd}
