# With onPartition: Deny, a RateLimiter never exceeds a limit under partitions, pauses and kills.
target:
  kind: RateLimiter
  spec:
    mode: Cluster
    replicas: 3
    rules:
      - {name: owner, by: [user], limit: 10, every: 5, algorithm: SlidingLog, onPartition: Deny}
      - {name: lease, by: [tenant], limit: 10, every: 5, algorithm: SlidingLog, sharing: Lease, onPartition: Deny}
workload: rate
duration: 36s
nemeses: [{fault: partition, duration: 8s}, {fault: pause, duration: 8s}, {fault: kill, duration: 8s}]
