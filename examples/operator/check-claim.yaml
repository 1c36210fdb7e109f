# This pod prints whether a claim holds data. README.md has the commands that enter the claim's name and run it.
# A failed start of etcd 3.7 leaves a database of 16 MiB in which about 70 bytes are not zero. A member's database has more than 1000 such bytes.
apiVersion: v1
kind: Pod
metadata:
  name: check-CLAIM
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: check
    image: busybox:1.37
    command: [busybox, sh, -c]
    args:
    - |
      set -o pipefail
      files() { busybox find /data -name lost+found -prune -o -type f "$@"; }
      if [ -n "$(files -name '*.wal' -print)" ]; then
        echo "CLAIM HOLDS DATA. Keep it."
      elif ! bytes=$(files -print0 | busybox xargs -0r busybox cat | busybox tr -d '\000' | busybox wc -c); then
        echo "CLAIM could not be read. Keep it."
      elif [ "$bytes" -lt 500 ]; then
        echo "CLAIM is empty."
      else
        echo "CLAIM HOLDS DATA, but no write-ahead log. Keep it."
      fi
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    resources:
      requests: {cpu: 10m, memory: 16Mi}
    volumeMounts:
    - {name: data, mountPath: /data, readOnly: true}
  volumes:
  - {name: data, persistentVolumeClaim: {claimName: CLAIM}}
