# Kills one worker. Its jobs run elsewhere when its lease expires.
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata:
  name: demo-job-worker-killed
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
      app.kubernetes.io/name: job-queue
      app.kubernetes.io/instance: demo
      app.kubernetes.io/component: worker
