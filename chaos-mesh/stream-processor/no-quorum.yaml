# Fails the smallest majority. No checkpoint completes, and the job catches up afterwards.
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata:
  name: demo-stp-no-quorum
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
      app.kubernetes.io/name: stream-processor
      app.kubernetes.io/instance: demo
