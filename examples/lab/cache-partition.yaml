# With `acknowledge: Replica`, a partitioned Cache primary acknowledges no write that is later lost.
target:
  kind: Cache
  spec: {mode: Cluster, replicas: 2, memory: 64Mi, replication: {acknowledge: Replica}}
workload: set
duration: 20s
nemeses: [{fault: partition, nodes: leader, duration: 5s, awaitReady: true}]
