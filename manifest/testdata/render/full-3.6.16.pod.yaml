apiVersion: v1
kind: Pod
metadata:
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://10.0.0.2:2379
    note: "yes"
  labels:
    component: etcd
    team: storage
    tier: control-plane
  name: etcd
  namespace: kube-system
spec:
  containers:
  - command:
    - etcd
    - --advertise-client-urls=https://10.0.0.2:2379
    - --auto-compaction-mode=periodic
    - --auto-compaction-retention=5m
    - --cert-file=/etc/kubernetes/pki/etcd/server.crt
    - --client-cert-auth=true
    - --data-dir=/data/etcd
    - --feature-gates=CompactHashCheck=true,InitialCorruptCheck=true,NewGate=false
    - --initial-advertise-peer-urls=https://10.0.0.2:2380
    - --initial-cluster=cp-1=https://10.0.0.1:2380,cp-2=https://10.0.0.2:2380
    - --initial-cluster-state=existing
    - "--initial-cluster-token=o'ne \"two\""
    - --key-file=/etc/kubernetes/pki/etcd/server.key
    - --listen-client-urls=https://127.0.0.1:2379,https://10.0.0.2:2379
    - --listen-metrics-urls=http://127.0.0.1:2381
    - --listen-peer-urls=https://10.0.0.2:2380
    - --log-outputs=stderr,/var/log/etcd.log
    - --max-learners=2
    - --name=cp-2
    - --new-flag=7
    - --peer-cert-allowed-hostname=etcd.example
    - --peer-cert-file=/etc/peer/tls.crt
    - --peer-client-cert-auth=true
    - --peer-key-file=/etc/peer/tls.key
    - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
    - --quota-backend-bytes=8589934592
    - --snapshot-count=10000
    - --socket-reuse-port=true
    - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
    - "--wal-dir=/fast/etcd wal"
    - --watch-progress-notify-interval=5s
    env:
    - name: GOGC
      value: "50"
    image: registry.k8s.io/etcd:3.6.16-0
    imagePullPolicy: IfNotPresent
    livenessProbe:
      failureThreshold: 8
      httpGet:
        host: 127.0.0.1
        path: /livez
        port: probe-port
        scheme: HTTP
      initialDelaySeconds: 10
      periodSeconds: 10
      timeoutSeconds: 15
    name: etcd
    ports:
    - containerPort: 2381
      name: probe-port
      protocol: TCP
    readinessProbe:
      failureThreshold: 3
      httpGet:
        host: 127.0.0.1
        path: /readyz
        port: probe-port
        scheme: HTTP
      periodSeconds: 1
      timeoutSeconds: 15
    resources:
      limits:
        memory: 8Gi
      requests:
        cpu: 100m
        memory: 100Mi
    startupProbe:
      failureThreshold: 180
      httpGet:
        host: 127.0.0.1
        path: /livez
        port: probe-port
        scheme: HTTP
      initialDelaySeconds: 10
      periodSeconds: 10
      timeoutSeconds: 15
    volumeMounts:
    - mountPath: /data/etcd
      name: etcd-data
    - mountPath: /fast
      name: etcd-wal
    - mountPath: /etc/kubernetes/pki/etcd
      name: etcd-certs
      readOnly: true
    - mountPath: /etc/peer
      name: etcd-certs-2
      readOnly: true
    - mountPath: /etc/localtime
      name: localtime
      readOnly: true
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  securityContext:
    seccompProfile:
      type: RuntimeDefault
  volumes:
  - hostPath:
      path: /etc/kubernetes/pki/etcd
      type: DirectoryOrCreate
    name: etcd-certs
  - hostPath:
      path: /etc/peer
      type: DirectoryOrCreate
    name: etcd-certs-2
  - hostPath:
      path: /data/etcd
      type: DirectoryOrCreate
    name: etcd-data
  - hostPath:
      path: /fast
      type: DirectoryOrCreate
    name: etcd-wal
  - hostPath:
      path: /etc/localtime
      type: File
    name: localtime
