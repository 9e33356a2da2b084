# A consumer group on a CommitLog receives every acknowledged record while brokers are killed.
target:
  kind: CommitLog
  spec: {brokers: 3}
workload: queue
duration: 30s
nemeses: [{fault: kill, nodes: leader, awaitReady: true}, {fault: kill, awaitReady: true}]
