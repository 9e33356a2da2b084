# Fails writes (EIO) on one broker's disk. Partitions that are written to go offline on it until its pod is deleted.
apiVersion: chaos-mesh.org/v1alpha1
kind: IOChaos
metadata:
  name: demo-clg-disk-fails
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Degraded=DataOffline"
    quorate.dev/expected-alerts: "QuorateDataOffline"
spec:
  action: fault
  methods: [write, fsync]
  errno: 5
  duration: 10m
  volumePath: /var/lib/quorate
  containerNames: [member]
  mode: one
  selector:
    namespaces: [default]
    labelSelectors:
      app.kubernetes.io/name: commit-log
      app.kubernetes.io/instance: demo
