# Fails the brokers for longer than a transaction may stay open. The job loses nothing.
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata:
  name: demo-stp-brokers-down
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Degraded=ConnectorFailed"
    quorate.dev/expected-alerts: "QuorateOutputStale"
spec:
  action: pod-failure
  duration: 20m
  mode: all
  selector:
    namespaces: [default]
    labelSelectors:
      app.kubernetes.io/name: commit-log
      app.kubernetes.io/instance: events
