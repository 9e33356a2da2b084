# Fails the smallest majority. With `mode: Cluster`, each remaining member applies its rules' onPartition policy.
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata:
  name: demo-rlm-no-quorum
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Ready=False"
    quorate.dev/expected-alerts: "QuorateNoLeader"
spec:
  action: pod-failure
  duration: 5m
  # Rounded up: 2 of 3, 3 of 5.
  mode: fixed-percent
  value: "51"
  selector:
    namespaces: [default]
    labelSelectors:
      app.kubernetes.io/name: rate-limiter
      app.kubernetes.io/instance: demo
