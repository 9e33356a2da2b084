# A KvStore keeps acknowledged writes while a disk is full or slow (needs FUSE).
target:
  kind: KvStore
  spec:
    ranges: {splitBytes: 4096, splitRequestsPerSecond: 20, mergeBytes: 1024}
workload: {type: mixed, keys: 20}
duration: 20s
nemeses: [{fault: disk-full, awaitReady: true}, {fault: disk-slow, awaitReady: true}]
