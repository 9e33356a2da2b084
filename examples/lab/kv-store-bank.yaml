# Batches across a KvStore's ranges stay atomic when their coordinators die: a bank's total is constant.
target:
  kind: KvStore
  spec:
    tables: [{name: default, writes: Strong}]
    ranges: {splitBytes: 4096, splitRequestsPerSecond: 20, mergeBytes: 1024}
workload: {type: bank, keys: 20}
rate: 100
duration: 30s
nemeses: [kill, {fault: partition, shape: one}, {fault: scale, by: 1, awaitReady: true}]
