# Fails one member for a long time. Clients are unaffected, and an alert fires before a second failure would matter.
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata:
  name: demo-rcl-member-gone
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Degraded=True"
    quorate.dev/expected-alerts: "QuorateMembersMissing"
spec:
  action: pod-failure
  duration: 20m
  mode: one
  selector:
    namespaces: [default]
    labelSelectors:
      app.kubernetes.io/name: raft-cluster
      app.kubernetes.io/instance: demo
