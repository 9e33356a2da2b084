# Fails fsync (EIO) on one member's disk. The member exits instead of acknowledging writes that may be lost.
apiVersion: chaos-mesh.org/v1alpha1
kind: IOChaos
metadata:
  name: demo-rcl-disk-fails
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Ready=False"
    quorate.dev/expected-alerts: ""
spec:
  action: fault
  methods: [fsync]
  errno: 5
  duration: 1m
  volumePath: /var/lib/quorate
  containerNames: [member]
  mode: one
  selector:
    namespaces: [default]
    labelSelectors:
      app.kubernetes.io/name: raft-cluster
      app.kubernetes.io/instance: demo
