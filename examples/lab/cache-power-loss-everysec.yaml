# With `appendFsync: EverySecond`, a Cache loses its last second when all members lose power (needs FUSE).
# Verdict: invalid
# Anomalies: lost-write
target:
  kind: Cache
  spec:
    mode: Cluster
    shards: 2
    replicas: 1
    memory: 64Mi
    replication: {acknowledge: Replica}
    persistence: {appendFsync: EverySecond}
workload: {type: set, keys: 24, timeout: 1s}
rate: 300
duration: 25s
nemeses:
  - {fault: power-loss, nodes: all, interval: 3s, duration: 1s, awaitReady: true}
  - {fault: power-loss, nodes: all, interval: 3s, duration: 1s, awaitReady: true, torn: true}
