# Kills a member every hour, indefinitely, unless the error budget is burning. Clients do not notice, so nobody is paged.
apiVersion: chaos-mesh.org/v1alpha1
kind: Schedule
metadata:
  name: demo-rcl-killed-every-hour
  namespace: default
  annotations:
    quorate.dev/expected-conditions: "Ready=False"
    quorate.dev/expected-alerts: ""
spec:
  schedule: "@every 1h"
  concurrencyPolicy: Forbid
  historyLimit: 3
  type: Workflow
  workflow:
    entry: budget
    templates:
      # curl succeeds, and the next step runs, only while the operator does not refuse experiments. A refusal adds a second
      # series, which fails the query and appears in curl's log. A StatusCheck would not work: when it fails, Chaos Mesh starts
      # the next step before it aborts the workflow.
      - name: budget
        templateType: Task
        deadline: 5m
        task:
          container:
            name: ask
            image: curlimages/curl
            command: [curl]
            args:
              - --fail-with-body
              - --silent
              - --show-error
              - --max-time
              - "5"
              - --data-urlencode
              - >-
                query=vector(1) * on() (vector(1) or
                quorate_operator_chaos_refused{resource="RaftCluster default/demo"})
              - http://prometheus.monitoring:9090/api/v1/query
        conditionalBranches:
          - target: kill
            expression: exitCode == 0
      - name: kill
        templateType: PodChaos
        deadline: 1m
        podChaos:
          action: pod-kill
          mode: one
          selector:
            namespaces: [default]
            labelSelectors:
              app.kubernetes.io/name: raft-cluster
              app.kubernetes.io/instance: demo
