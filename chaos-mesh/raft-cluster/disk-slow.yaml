# Slows one member's disk under load. Another member leads, so that clients do not wait for that disk.
apiVersion: chaos-mesh.org/v1alpha1
kind: IOChaos
metadata:
  name: demo-rcl-disk-slow
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Degraded=DiskSlow"
    quorate.dev/expected-alerts: "QuorateDiskAils"
spec:
  action: latency
  methods: [fsync]
  delay: 200ms
  duration: 10m
  volumePath: /var/lib/quorate
  containerNames: [member]
  mode: one
  selector:
    namespaces: [default]
    labelSelectors:
      app.kubernetes.io/name: raft-cluster
      app.kubernetes.io/instance: demo
