# A CommitLog keeps every acknowledged record when all brokers lose power at once (needs FUSE).
target:
  kind: CommitLog
  spec: {brokers: 3}
workload: log
duration: 20s
nemeses: [{fault: power-loss, nodes: all, duration: 1s, interval: 5s, awaitReady: true}]
