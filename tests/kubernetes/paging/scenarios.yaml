# The scenarios of the paging test. Each has its own namespace, with one resource named `demo`.
#
#   name          the namespace; the dashboard of this name shows the scenario
#   example       the file in examples/, whose spec gets the fields of `spec`
#   team          the alerts' label; only `example` has its own route
#   setup         a script that runs before the resource is created; commands.sh has the functions
#   traffic       a script that is repeated throughout
#   upgrade       a patch that replaces the pods, and must not alert
#   fault         a script
#   repair        a script that runs once the page has arrived; the recovery must not page again
#   page, ticket  the notifications that must arrive
#   spendsBudget  whether the fault must spend the error budget
shared:
  - &small
    resources: &resources {requests: {cpu: 10m, memory: 128Mi}}
    # The members share two cores with the cluster.
    slo: {withinMs: 1000, latency: 95%}
  - &outage
    team: example
    upgrade: {logging: {format: Json}}
    fault: lose_pods
    page: {alert: QuorateDown, cause: PodDenied}
    spendsBudget: true
  - &application
    image: quorate.local/quorate:dev
    command: [sh, -c]
    args: ['eval "$SERVER"']
    envFrom: [{configMapRef: {name: server}}]
    security: null
    volumes: [{mountPath: /site}]
    resources: {requests: {cpu: 10m}}
    readinessProbe: {httpGet: {path: /ready}, periodSeconds: 3}
    monitoring: {path: /cgi-bin/metrics}
  - &writes https /kv/key -XPUT -d1 && https /kv/key

scenarios:
  # Total outages.
  - <<: *outage
    name: raft-cluster
    example: raft-cluster
    spec: *small
    traffic: *writes
  - <<: *outage
    name: cache
    example: cache
    spec: {<<: *small, memory: 64Mi}
    traffic: redis incr visits && redis get visits
    team: without-a-route
  - <<: *outage
    name: rate-limiter
    example: rate-limiter
    spec: *small
    traffic: >-
      https /api/v1/check --data '{"descriptor": {"remote_address": "192.0.2.1"}}'
    repair: admit_pods
  - <<: *outage
    name: commit-log
    example: commit-log
    spec: *small
    traffic: order
    repair: admit_pods
  - <<: *outage
    name: geo-store
    example: geo-store
    # A region is behind for as long as its sole member restarts.
    spec: {<<: *small, regions: [{name: eu}, {name: us}], divergenceObjectiveMs: 120000}
    traffic: >-
      https /v1/keys/visits/increment --data '{"by": 1}' && https /v1/keys/visits
  - <<: *outage
    name: job-queue
    example: job-queue
    spec:
      <<: *small
      replicas: 1
      workerPools: [{name: worker, minReplicas: 1, capacity: {cpu: "1", memory: 1Gi}, resources: *resources}]
    traffic: https /api/v1/jobs
    # The worker stays.
    fault: lose_pods demo-job-0
    repair: admit_pods
  - <<: *outage
    name: kv-store
    example: kv-store
    spec: {<<: *small, replicas: 1, replicationFactor: 1}
    traffic: *writes
  - <<: *outage
    name: stream-processor
    example: stream-processor
    setup: create_brokers
    spec: {<<: *small, replicas: 1}
    traffic: order; https '/v1/state/totals.aggregate?key=ann'
  - <<: *outage
    name: web-app
    example: web-app
    setup: add_server
    spec: *application
    traffic: work
    upgrade: {env: [{name: VERSION, value: "2"}]}
    # The pods still serve their metrics.
    fault: in_pods 2 rm /site/ready
    page: {alert: QuorateDown, cause: PodNotReady}

  # Partial outages.
  - <<: *outage
    name: lost-quorum
    example: raft-cluster
    spec: *small
    traffic: *writes
    upgrade: null
    fault: lose_pods demo-rcl-1 demo-rcl-2
    repair: admit_pods
  - name: lost-member
    example: raft-cluster
    spec: *small
    team: example
    traffic: *writes
    fault: lose_pods demo-rcl-2
    spendsBudget: false
  - name: failing-pod
    example: web-app
    setup: add_server
    spec: *application
    team: example
    traffic: work
    fault: in_pods 1 touch /site/failing
    page: {alert: QuorateRequestsFail, cause: too many http requests fail}
    spendsBudget: true

  # Bad releases.
  - name: missing-image
    example: raft-cluster
    spec: *small
    team: example
    traffic: *writes
    fault: >-
      release '{"image": "quorate.local/missing:1"}'
    ticket: QuorateRolloutAsks
    spendsBudget: false
  - name: failing-canary
    example: web-app
    setup: add_server
    spec:
      <<: *application
      monitoring: {path: /cgi-bin/metrics, scrapeInterval: 5s}
      rollout: {strategy: Canary, analyseSeconds: 60, minRequests: 10}
    team: example
    traffic: work
    fault: >-
      release '{"env": [{"name": "STATUS", "value": "500"}]}'
    # With only minutes of history, the canary's failures exceed the burn rate of an hour.
    page: {alert: QuorateRequestsFail, cause: too many http requests fail}
    ticket: QuorateRolloutAsks
    spendsBudget: true
