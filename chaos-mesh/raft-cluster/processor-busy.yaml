# Stresses one member's CPU. Heartbeats still arrive in time.
apiVersion: chaos-mesh.org/v1alpha1
kind: StressChaos
metadata:
  name: demo-rcl-processor-busy
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Ready=True"
    quorate.dev/expected-alerts: ""
spec:
  stressors:
    cpu:
      workers: 1
      load: 100
  duration: 5m
  containerNames: [member]
  mode: one
  selector:
    namespaces: [default]
    labelSelectors:
      app.kubernetes.io/name: raft-cluster
      app.kubernetes.io/instance: demo
