# Kills one member. Its ranges elect new leaders, and the other members retry the requests in progress.
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata:
  name: demo-kvs-member-killed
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
      app.kubernetes.io/name: kv-store
      app.kubernetes.io/instance: demo
