# Kills one member. Its keys become misses, and it serves again within seconds.
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata:
  name: demo-che-member-killed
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
      app.kubernetes.io/name: cache
      app.kubernetes.io/instance: demo
