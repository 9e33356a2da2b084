# With acks=1, a partitioned CommitLog leader acknowledges records that are then lost.
# Verdict: invalid
# Anomalies: lost-write, inconsistent-offsets, nonmonotonic-send
target:
  kind: CommitLog
  spec: {brokers: 3}
workload: {type: log, keys: 1, writes: one}
duration: 16s
nemeses: [{fault: partition, nodes: leader, duration: 10s}]
