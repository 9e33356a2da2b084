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
  # A request is allowed only if all matching rules allow it.
  rules:
    - name: per-address
      # One counter per value of these descriptor keys. Envoy's action `remote_address` sends this one.
      by: [remote_address]
      # With `byNetwork: {key: remote_address, ipv4: 24, ipv6: 64}` the addresses of one network are counted together.
      limit: 100
      # Or Minute, Hour, Day, Week, Month, Year. With `every: 10` the period is ten units.
      unit: Second
      every: 1
      # Or LeakyBucket, FixedWindow, SlidingWindow, SlidingLog.
      algorithm: TokenBucket
      # Or Shadow, to try it out. Add `overdraft: true` for costs that are known only after the response.
      mode: Enforce
      # In mode Cluster: Owner is exact; Lease and Gossip decide locally, without forwarding each request.
      sharing: Owner
      # The fallback in mode Cluster while a counter's owner is unreachable; or Deny, Allow.
      onPartition: Local

  # Standalone has one member. In mode Cluster, 3 or more members share the limits. With PerMember, each member allows
  # the full limit.
  #mode: Standalone
  #replicas: 1

  # Each member keeps the counters of long windows on a volume, unless you set `persistence: {enabled: false}`.
  #storage:
  #  retention:
  #    whenDeleted: Retain
  #    whenScaled: Retain

  # With `backpressure: {services: [{name: shop}]}` members learn how much a service can take, and shed the rest: see
  # docs/kinds/rate-limiter/backpressure.md. `policyApi: {secretName: NAME}` lets an administrator override a tenant's limit.

  # If true, Envoy adds the headers RateLimit and RateLimit-Policy to its responses.
  #responseHeaders: false

  # The image (`image: registry.example.com/quorate:0.7.0`) defaults to the operator's, or on this machine to the
  # `quorate-rate-limiter` next to `quorate`.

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

  # Clients use TLS and the generated password in the Secret demo-rlm-auth. `quorate connect` supplies both.
  # The opt-outs are `auth: {anonymous: true}` and `tls: {clients: Plaintext}`.
  #auth: {}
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
