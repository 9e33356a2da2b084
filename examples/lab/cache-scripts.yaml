# A Cache's scripts are atomic, also on replicas and across failovers: a bank's total is constant.
target:
  kind: Cache
  spec: {mode: Cluster, replicas: 2, memory: 64Mi, replication: {acknowledge: Replica}}
workload: {type: bank, reads: stale}
duration: 15s
nemeses: [{fault: kill, nodes: leader, awaitReady: true}]
