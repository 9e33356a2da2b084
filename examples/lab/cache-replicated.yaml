# A primary with synchronous replicas loses no acknowledged write of clients that follow no redirects.
target:
  kind: Cache
  spec: {mode: Replicated, replicas: 2, memory: 64Mi, replication: {acknowledge: Replica}}
workload: {type: set, keys: 24, timeout: 1s}
rate: 200
duration: 30s
nemeses:
  - {fault: kill, nodes: leader, interval: 1s, duration: 1s, awaitReady: true}
  - {fault: pause, nodes: leader, interval: 1s, duration: 3s, awaitReady: true}
  - {fault: terminate, nodes: leader, interval: 1s, duration: 1s, awaitReady: true}
