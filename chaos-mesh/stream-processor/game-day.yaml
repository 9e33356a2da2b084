# Kills a member twice. The workflow aborts as soon as the error budget burns.
apiVersion: chaos-mesh.org/v1alpha1
kind: Workflow
metadata:
  name: demo-stp-game-day
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Ready=False"
    quorate.dev/expected-alerts: ""
spec:
  entry: day
  templates:
    - name: day
      templateType: Parallel
      deadline: 10m
      children: [budget, steps]
    # Chaos Mesh checks only the HTTP status. This query returns 200 while the error budget is not burning. Otherwise the
    # `or` adds a second series, and the query fails with 422. No response also aborts the workflow.
    - name: budget
      templateType: StatusCheck
      abortWithStatusCheck: true
      deadline: 8m
      statusCheck:
        mode: Continuous
        type: HTTP
        intervalSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 3
        http:
          url: http://prometheus.monitoring:9090/api/v1/query
          method: POST
          headers:
            Content-Type: [application/x-www-form-urlencoded]
          body: >-
            query=vector(1) * on() (vector(1) or
            quorate:failures:ratio5m{kind="StreamProcessor",name="demo",namespace="default",objective="availability"} > 0.0144)
          criteria:
            statusCode: "200"
    - name: steps
      templateType: Serial
      deadline: 8m
      children: [kill, calm, kill-again]
    - name: kill
      templateType: PodChaos
      deadline: 1m
      podChaos:
        action: pod-kill
        mode: one
        selector:
          namespaces: [default]
          labelSelectors:
            app.kubernetes.io/name: stream-processor
            app.kubernetes.io/instance: demo
    - name: calm
      templateType: Suspend
      deadline: 2m
    - name: kill-again
      templateType: PodChaos
      deadline: 1m
      podChaos:
        action: pod-kill
        mode: one
        selector:
          namespaces: [default]
          labelSelectors:
            app.kubernetes.io/name: stream-processor
            app.kubernetes.io/instance: demo
