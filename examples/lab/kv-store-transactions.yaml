# Batches of a KvStore are strictly serializable under partitions while ranges split and move.
target:
  kind: KvStore
  spec:
    replicas: 5
    tables: [{name: default, writes: Strong}]
    ranges: {splitBytes: 4096, splitRequestsPerSecond: 20, mergeBytes: 1024}
workload: list-append
rate: 100
duration: 30s
nemeses:
  - {fault: partition, shape: halves}
  - {fault: partition, shape: bridge}
  - kill
