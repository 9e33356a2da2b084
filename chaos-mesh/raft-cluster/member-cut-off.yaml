# Partitions one member from the others. The majority has a leader, and under load the isolated member falls behind.
apiVersion: chaos-mesh.org/v1alpha1
kind: NetworkChaos
metadata:
  name: demo-rcl-member-cut-off
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Degraded=MemberUnavailable"
    quorate.dev/expected-alerts: "QuorateMemberLags"
spec:
  action: partition
  direction: both
  duration: 15m
  mode: one
  selector:
    namespaces: [default]
    labelSelectors:
      app.kubernetes.io/name: raft-cluster
      app.kubernetes.io/instance: demo
  target:
    mode: all
    selector:
      namespaces: [default]
      labelSelectors:
        app.kubernetes.io/name: raft-cluster
        app.kubernetes.io/instance: demo
