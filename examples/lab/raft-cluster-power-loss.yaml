# A RaftCluster keeps every acknowledged write when all members lose their unsynced data (needs FUSE).
target: RaftCluster
workload: {type: register, keys: 40, deletes: true, routing: random}
rate: 500
duration: 25s
nemeses:
  - {fault: power-loss, nodes: all, interval: 5s, duration: 1s}
  - {fault: power-loss, nodes: all, interval: 5s, duration: 1s, torn: true, awaitReady: true}
