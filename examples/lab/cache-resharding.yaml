# A Cache's lists lose and repeat no element while slots migrate and members are upgraded.
target:
  kind: Cache
  spec: {mode: Cluster, shards: 2, replicas: 1, memory: 64Mi, replication: {acknowledge: Replica}}
workload: {type: queue, keys: 30}
duration: 15s
nemeses: [{fault: scale, by: 1}, upgrade]
