# Splits, moves, scaling and an upgrade of a KvStore lose no acknowledged write.
target:
  kind: KvStore
  spec:
    ranges: {splitBytes: 4096, splitRequestsPerSecond: 20, mergeBytes: 1024}
workload: {type: register, keys: 20, timeout: 10s}
duration: 20s
nemeses: [{fault: scale, by: 2, awaitReady: true}, {fault: upgrade, awaitReady: true}]
