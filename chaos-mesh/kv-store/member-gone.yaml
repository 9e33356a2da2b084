# Fails one of three members. Its ranges keep their quorum, but no other member can take its replicas.
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata:
  name: demo-kvs-member-gone
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Ready=False"
    quorate.dev/expected-alerts: "QuorateRangesUnderReplicated"
spec:
  action: pod-failure
  duration: 20m
  mode: one
  selector:
    namespaces: [default]
    labelSelectors:
      app.kubernetes.io/name: kv-store
      app.kubernetes.io/instance: demo
