# A CommitLog replaces a paused or partitioned leader, and keeps its records and committed offsets.
target:
  kind: CommitLog
  spec: {brokers: 3}
workload: {type: log, keys: 1}
duration: 50s
nemeses:
  - {fault: pause, nodes: leader, duration: 20s, awaitReady: true}
  - {fault: partition, nodes: leader, duration: 20s, awaitReady: true}
expect: {maxWriteOutage: 15s} # shorter than a fault, so writes must resume during it
