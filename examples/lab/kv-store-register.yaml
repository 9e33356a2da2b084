# A KvStore stays linearizable under kills, pauses and partitions while ranges split and move.
target:
  kind: KvStore
  spec:
    replicas: 4
    ranges: {splitBytes: 4096, splitRequestsPerSecond: 20, mergeBytes: 1024}
workload: {type: register, keys: 20, deletes: true, routing: random}
duration: 30s
nemeses: [kill, pause, {fault: partition, shape: one}]
