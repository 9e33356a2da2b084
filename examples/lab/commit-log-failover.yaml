# A CommitLog loses and duplicates no record while its leaders are killed, paused and terminated.
target:
  kind: CommitLog
  spec: {brokers: 3}
workload: {type: log, keys: 1}
duration: 42s
nemeses:
  - {fault: kill, nodes: leader, interval: 1s, duration: 4s, awaitReady: true}
  - {fault: pause, nodes: leader, interval: 1s, duration: 4s, awaitReady: true}
  - {fault: terminate, nodes: leader, interval: 1s, duration: 2s, awaitReady: true}
