# Strong and eventual requests to the same KvStore keys keep their guarantees under clock skew.
target:
  kind: KvStore
  spec:
    replicas: 4
    ranges: {splitBytes: 4096, splitRequestsPerSecond: 20, mergeBytes: 1024}
workload: {type: mixed, routing: random}
duration: 30s
nemeses:
  - combine: [clock-skew, {fault: partition, shape: one}]
  - combine: [clock-skew, kill]
