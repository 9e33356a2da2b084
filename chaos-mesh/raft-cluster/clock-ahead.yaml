# Sets one member's clock an hour ahead. Consensus does not depend on wall-clock time.
apiVersion: chaos-mesh.org/v1alpha1
kind: TimeChaos
metadata:
  name: demo-rcl-clock-ahead
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Ready=True"
    quorate.dev/expected-alerts: ""
spec:
  timeOffset: 1h
  duration: 5m
  containerNames: [member]
  mode: one
  selector:
    namespaces: [default]
    labelSelectors:
      app.kubernetes.io/name: raft-cluster
      app.kubernetes.io/instance: demo
