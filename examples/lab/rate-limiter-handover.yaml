# RateLimiter members hand their counters over when they restart, so no user exceeds a limit.
target:
  kind: RateLimiter
  spec:
    mode: Cluster
    replicas: 3
    rules: [{name: user, by: [user], limit: 12, unit: Day, algorithm: SlidingLog, onPartition: Deny}]
workload: rate
duration: 30s
nemeses: [{fault: terminate, interval: 2s, duration: 2s, awaitReady: true}]
