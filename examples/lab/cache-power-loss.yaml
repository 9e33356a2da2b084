# With `appendFsync: Always`, a Cache keeps every acknowledged write when all members lose power (needs FUSE).
target:
  kind: Cache
  spec:
    mode: Cluster
    shards: 2
    replicas: 1
    memory: 64Mi
    replication: {acknowledge: Replica}
    persistence: {appendFsync: Always}
workload: {type: set, keys: 24, timeout: 1s}
rate: 300
duration: 25s
nemeses:
  - {fault: power-loss, nodes: all, interval: 3s, duration: 1s, awaitReady: true}
  - {fault: power-loss, nodes: all, interval: 3s, duration: 1s, awaitReady: true, torn: true}
