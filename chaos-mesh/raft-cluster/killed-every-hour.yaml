# A member is killed every hour, for good, but for hours in which the budget of failures burns: what nobody notices needs nobody at night.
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
      # curl succeeds only while the operator does not refuse (a series beside the second vector is one too many, and its log names the
      # refusal), and only then there is a next step. A StatusCheck would not do: when it fails, Chaos Mesh begins the next step before
      # it ends the workflow.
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
