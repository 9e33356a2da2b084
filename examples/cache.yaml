# An in-memory cache of one member that speaks Redis: redis-cli and every Redis client use it unchanged.
#
#   quorate example cache | quorate up -f -       on this machine
#   quorate example cache | kubectl apply -f -    on Kubernetes, with the operator running
#
# Commented-out fields show the defaults. Quorate's documentation describes every field in docs/reference/cache.md.
apiVersion: quorate.dev/v1alpha1
kind: Cache
metadata:
  name: demo
  namespace: default
spec:
  # What the keys may take, with every overhead. Beyond it keys go; the member never takes more.
  memory: 256Mi

  # Each member is a cache by itself (`quorate scale cache demo --replicas 3`): for clients with a ring of their own. Or Cluster:
  # 3 shards with a replica each are 6 members that are one cache, for every client that knows Redis Cluster.
  #mode: Standalone
  #shards: 1
  #replicas: 1
  #replication:
  #  acknowledge: Primary
  # State all three values or none. Once storage is present, its omitted fields default to 10Gi and Retain.
  #storage:
  #  size: 1Gi
  #  retention:
  #    whenDeleted: Delete
  #    whenScaled: Delete

  # Or Lru, Lfu, Arc, Sieve.
  #eviction: S3Fifo

  # Keys expire sooner by up to so much of their time, so that what was written together is not missed together.
  #ttlJitterPercent: 0

  # A key that is asked for so often in a second is a hot one, in the metrics.
  #hotKeyRequests: 1000

  # The image (`image: registry.example.com/cache:0.1.0`) is the operator's own, or on this machine the `quorate-cache`
  # beside `quorate`, unless you name one.

  # Memory is raised to what a full member needs.
  #resources:
  #  requests:
  #    cpu: 200m
  #    memory: 256Mi

  #limits:
  #  maxClients: 10000
  #  maxKeyBytes: 65536
  #  maxValueBytes: 8388608
  #  maxRequestBytes: 16777216
  #  maxOutputBytes: 67108864

  # With `auth: {secretName: NAME}` clients must give the password of that Secret, with `tls: {secretName: NAME}` they speak TLS.

  #service:
  #  type: ClusterIP

  #monitoring:
  #  scrapeAnnotations: true

  # How many requests are to be served, and how many of them in time: docs/objectives.md.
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

  # With `rollout: {steps: [{members: 1, analyseSeconds: 300}]}` one member is analysed before others are upgraded, and what does
  # not do is taken back: docs/rollouts.md.

  # While true the operator changes nothing, and goes on reporting.
  #paused: false
