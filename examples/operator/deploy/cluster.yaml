# The desired cluster. README.md explains the fields.
apiVersion: v1
kind: ConfigMap
metadata:
  name: etcd-cluster
data:
  size: "3"
  discard: "false"
  replaceAfter: 5m
  settings: |
    # quota-backend-bytes: 4294967296
