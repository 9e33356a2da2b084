# A rate limiter of one member: it serves Envoy's gRPC API, HTTP and the Redis protocol.
#
#   quorate example ratelimiter | quorate up -f -       on this machine
#   quorate example ratelimiter | kubectl apply -f -    on Kubernetes, with the operator running
#
# Commented-out fields show the defaults. Quorate's documentation describes every field in docs/reference/ratelimiter.md.
apiVersion: quorate.dev/v1alpha1
kind: RateLimiter
metadata:
  name: demo
  namespace: default
spec:
  # Who is limited, and how: all rules that hold for a request must allow it.
  rules:
    - name: per-address
      # Each value of these keys is counted by itself; Envoy's action `remote_address` sends this one.
      by: [remote_address]
      # With `byNetwork: {key: remote_address, ipv4: 24, ipv6: 64}` the addresses of one network are counted together.
      limit: 100
      # Or Minute, Hour, Day, Week, Month, Year; `every: 10` is every ten of them.
      unit: Second
      every: 1
      # Or LeakyBucket, FixedWindow, SlidingWindow, SlidingLog.
      algorithm: TokenBucket
      # Or Shadow, to try it out. Add `overdraft: true` for costs that are known only after the response.
      mode: Enforce
      # In mode Cluster: exact, or Lease, Gossip, which need not ask another member each time.
      sharing: Owner
      # In mode Cluster, while the member that keeps the limit is away; or Deny, Allow.
      onPartition: Local

  # One member keeps the limits. In mode Cluster 3 or more keep them together; with PerMember each of several lets as much
  # through as the rules say.
  #mode: Standalone
  #replicas: 1
  # State all three values or none. Once storage is present, its omitted fields default to 10Gi and Retain.
  #storage:
  #  size: 1Gi
  #  retention:
  #    whenDeleted: Delete
  #    whenScaled: Delete

  # With true Envoy adds the headers RateLimit and RateLimit-Policy to what it answers.
  #responseHeaders: false

  # The image (`image: registry.example.com/rate-limiter:0.1.0`) is the operator's own, or on this machine the
  # `quorate-rate-limiter` beside `quorate`, unless you name one.

  # Memory is raised to what the counters need.
  #resources:
  #  requests:
  #    cpu: 200m
  #    memory: 256Mi

  #limits:
  #  maxCounters: 1000000
  #  maxConnections: 4096
  #  maxRequestBytes: 65536
  #  maxPendingRequests: 10000
  #  maxPendingBytes: 67108864

  # With `tls: {secretName: NAME}` clients speak TLS, and with `auth: {secretName: NAME}` they must give its `password`.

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
