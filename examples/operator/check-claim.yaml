# This pod prints whether a claim holds data. README.md has the commands that enter the claim's name and run it.
# Each member has a write-ahead log. A failed start leaves at most an empty database, which is smaller than 64 KiB.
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
      if ! files=$(busybox find /data -name lost+found -prune -o -type f '(' -name '*.wal' -o -size +64k ')' -print); then
        echo "CLAIM could not be read. Keep it."
      elif [ -n "$files" ]; then
        echo "CLAIM HOLDS DATA. Keep it."
      else
        echo "CLAIM is empty."
      fi
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    resources:
      requests: {cpu: 10m, memory: 16Mi}
    volumeMounts:
    - {name: data, mountPath: /data, readOnly: true}
  volumes:
  - {name: data, persistentVolumeClaim: {claimName: CLAIM}}
