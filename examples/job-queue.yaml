# A job scheduler with three schedulers and two workers: it runs commands and workflows for tenants.
#
#   quorate example jobqueue | quorate up -f -       on this machine
#   quorate example jobqueue | kubectl apply -f -    on Kubernetes, with the operator running
#
# Commented-out fields show the defaults. Quorate's documentation describes every field in docs/reference/jobqueue.md.
apiVersion: quorate.dev/v1alpha1
kind: JobQueue
metadata:
  name: demo
  namespace: default
spec:
  # The number of schedulers: 1, 3 or 5.
  replicas: 3

  # With `maxReplicas`, a pool grows for pending jobs. With several tenants, it needs a `tenant` or `shared: true`.
  # On Kubernetes, each worker's pod requests this `capacity`.
  workerPools:
    - { name: worker, minReplicas: 2, capacity: { cpu: "1", memory: 1Gi } }

  # Each tenant gets a token in the Secret demo-job-tenant-NAME. Tenants and queues may have a `quota` and a `borrowingLimit`.
  # A tenant with a dedicated pool or a `namespace` may be granted `secrets` and `volumes`.
  tenants:
    - { name: default, weight: 1, queues: [{ name: default, weight: 1 }] }

  #scheduling:
  #  priorityClasses: { low: -100, normal: 0, high: 100 }
  #  scoring: BinPack
  #  preemption: true
  #  gracePeriodSeconds: 10
  #  minRunSeconds: 30
  #  starvationSeconds: 600
  #  leaseSeconds: 20
  #  scaleInDelaySeconds: 60
  #  drainTimeoutSeconds: 3600
  #  maxLostAttempts: 10

  # For each tenant.
  #limits:
  #  maxJobs: 100000
  #  maxFinishedJobs: 10000
  #  maxRecords: 1000000
  #  maxLogBytes: 268435456
  #  maxFileBytes: 4294967296

  # Job files are kept in the schedulers' `storage`, unless `files` names a bucket or a volume: see docs/kinds/job-queue/files.md.

  # `webhooks` and `pricing` are described in docs/kinds/job-queue/reporting.md.

  #storage:
  #  size: 10Gi
  #  retention:
  #    whenDeleted: Retain
  #    whenScaled: Retain

  # On Kubernetes, commands run in the `image`. The default image has only BusyBox: see docs/kinds/job-queue/operations.md.

  # Without `requests`, a scheduler requests 200m and 256Mi.
  #resources: {}

  # `backup` and `restoreFrom` are described in docs/operate/backup.md.

  # Clients use TLS, unless the spec has `tls: {clients: Plaintext}`.
  #tls:
  #  clients: Tls

  #service:
  #  type: ClusterIP

  #monitoring:
  #  scrapeAnnotations: true

  # Availability and latency objectives: see docs/operate/objectives.md.
  #slo:
  #  availability: 99.9%
  #  latency: 99%
  #  withinMs: 100
  #  windowDays: 30
  #  minFailures: 10

  #logging:
  #  format: Human
  #  filter: info

  #pods:
  #  spread: Preferred
  #  terminationGracePeriodSeconds: 30

  # With `rollout: {steps: [{members: 1, analyseSeconds: 300}]}` a canary is analysed before the other members are upgraded,
  # and a failed upgrade is rolled back: see docs/operate/rollouts.md.

  # If true, the operator makes no changes but still updates the status.
  #paused: false
