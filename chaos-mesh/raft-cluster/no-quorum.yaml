# Fails the smallest majority. No write succeeds until one of those members is back, and no data is lost.
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata:
  name: demo-rcl-no-quorum
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Degraded=True"
    quorate.dev/expected-alerts: "QuorateNoLeader, QuorateRequestsFail"
spec:
  action: pod-failure
  duration: 5m
  # Rounded up: 2 of 3, 3 of 5, 4 of 7.
  mode: fixed-percent
  value: "51"
  selector:
    namespaces: [default]
    labelSelectors:
      app.kubernetes.io/name: raft-cluster
      app.kubernetes.io/instance: demo
