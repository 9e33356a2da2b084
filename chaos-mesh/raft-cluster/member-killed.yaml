# Kills one member. The others keep serving, and it returns with every write that it acknowledged.
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata:
  name: demo-rcl-member-killed
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Ready=False"
    quorate.dev/expected-alerts: ""
spec:
  action: pod-kill
  mode: one
  selector:
    namespaces: [default]
    labelSelectors:
      app.kubernetes.io/name: raft-cluster
      app.kubernetes.io/instance: demo
