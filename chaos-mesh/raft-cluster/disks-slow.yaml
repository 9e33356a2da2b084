# Slows every member's disk. No member would be a better leader, so all keep serving and writes miss the latency SLO.
apiVersion: chaos-mesh.org/v1alpha1
kind: IOChaos
metadata:
  name: demo-rcl-disks-slow
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Ready=True"
    quorate.dev/expected-alerts: "QuorateRequestsSlow"
spec:
  action: latency
  methods: [fsync]
  delay: 200ms
  duration: 10m
  volumePath: /var/lib/quorate
  containerNames: [member]
  mode: all
  selector:
    namespaces: [default]
    labelSelectors:
      app.kubernetes.io/name: raft-cluster
      app.kubernetes.io/instance: demo
