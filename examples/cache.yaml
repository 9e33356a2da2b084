# An in-memory store of one member that speaks the Redis protocol, and keeps its keys over a restart.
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
  # The memory limit of each member, including overhead.
  memory: 256Mi

  # Writes are refused at that limit. For values that you can recompute, evict instead, with `eviction: S3Fifo`, or Lru, Lfu,
  # Arc or Sieve.
  #eviction: NoEviction

  # The keys are kept in snapshots and a log, on a volume that is sized from `memory`: see docs/kinds/cache/persistence.md.
  # With `persistence: {enabled: false}` the cache is volatile, and a restart empties it.
  #storage:
  #  retention:
  #    whenDeleted: Retain
  #    whenScaled: Retain

  # With mode Replicated, a primary and two replicas look like one server: see docs/kinds/cache/replicated.md.
  # With mode Cluster they form a Redis Cluster, in which each shard has a primary and two replicas.
  # With `sharding: Client`, standalone shards are independent caches without a shared address, and clients choose the member.
  #mode: Standalone
  #shards: 1

  # A write waits for the replicas, if there are any. With `acknowledge: Primary` it does not, and a failover can lose it.
  #replication: {}

  # Shortens each TTL randomly by up to this percentage, so that keys written together do not expire together.
  #ttlJitterPercent: 0

  # Requests per second from which the metrics count a key as hot.
  #hotKeyRequests: 1000

  # The image (`image: registry.example.com/quorate:0.7.0`) defaults to the operator's, or on this machine to the `quorate-cache`
  # next to `quorate`.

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
  #  maxOutputBytes: 1073741824

  # A hash, list, set, sorted set or stream may fill the memory, unless `limits.maxCollectionBytes` is set.
  # Clients use TLS and the generated password in the Secret demo-che-auth. `quorate connect` supplies both.
  # The opt-outs are `auth: {anonymous: true}` and `tls: {clients: Plaintext}`.
  #auth: {}
  #tls:
  #  clients: Tls
  # docs/kinds/cache/compatibility.md describes `notifyKeyspaceEvents`, and caching.md beside it `origins` (read-through).
  # docs/kinds/cache/operations.md describes `acl` (users) and `tier` (a disk tier).
  # docs/kinds/cache/persistence.md describes `backup`.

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
