# With `acknowledge: Primary`, a partitioned Cache primary loses the writes of its last lease.
# Verdict: invalid
# Anomalies: lost-write
target:
  kind: Cache
  spec: {mode: Cluster, replicas: 2, memory: 64Mi, replication: {acknowledge: Primary}}
workload: set
duration: 20s
nemeses: [{fault: partition, nodes: leader, duration: 5s, awaitReady: true}]
