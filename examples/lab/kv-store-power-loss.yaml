# A KvStore keeps acknowledged writes when all members lose their unsynced data (needs FUSE).
target:
  kind: KvStore
  spec:
    ranges: {splitBytes: 4096, splitRequestsPerSecond: 20, mergeBytes: 1024}
workload: {type: mixed, keys: 20, routing: random}
duration: 25s
nemeses:
  - {fault: power-loss, nodes: all, interval: 5s, duration: 1s}
  - {fault: power-loss, nodes: all, interval: 5s, duration: 1s, torn: true, awaitReady: true}
