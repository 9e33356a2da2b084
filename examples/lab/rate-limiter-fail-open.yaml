# With onPartition: Allow, a RateLimiter exceeds its limits while a counter's owner is down.
# Verdict: invalid
# Anomalies: limit-exceeded
target:
  kind: RateLimiter
  spec:
    mode: Cluster
    replicas: 3
    rules: [{name: user, by: [user], limit: 5, unit: Hour, algorithm: SlidingLog, onPartition: Allow}]
workload: rate
duration: 8s
nemeses: [kill]
