# A Cache with synchronous replicas loses no acknowledged write when its primaries fail.
target:
  kind: Cache
  spec: {mode: Cluster, shards: 3, replicas: 1, memory: 64Mi, replication: {acknowledge: Replica}}
workload: {type: set, keys: 24, timeout: 1s}
rate: 500
duration: 30s
nemeses:
  - {fault: kill, nodes: leader, interval: 1s, duration: 1s, awaitReady: true}
  - {fault: pause, nodes: leader, interval: 1s, duration: 3s, awaitReady: true}
  - {fault: terminate, nodes: leader, interval: 1s, duration: 1s, awaitReady: true}
