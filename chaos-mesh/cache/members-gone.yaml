# Fails all members. No member reports metrics any more, and an alert fires for that.
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata:
  name: demo-che-members-gone
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Ready=False"
    quorate.dev/expected-alerts: "QuorateUnseen"
spec:
  action: pod-failure
  duration: 10m
  mode: all
  selector:
    namespaces: [default]
    labelSelectors:
      app.kubernetes.io/name: cache
      app.kubernetes.io/instance: demo
