# Fails all workers for 70 minutes. Submissions are accepted, and stay pending.
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata:
  name: demo-job-workers-gone
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Ready=False"
    quorate.dev/expected-alerts: "QuorateQueueStalled"
spec:
  action: pod-failure
  mode: all
  duration: 70m
  selector:
    namespaces: [default]
    labelSelectors:
      app.kubernetes.io/name: job-queue
      app.kubernetes.io/instance: demo
      app.kubernetes.io/component: worker
