# Kills one scheduler. If it led, another takes over, and running jobs continue.
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata:
  name: demo-job-scheduler-killed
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
      app.kubernetes.io/component: scheduler
