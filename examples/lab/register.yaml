# Five RaftCluster members stay linearizable while they are killed and paused.
target: {kind: RaftCluster, spec: {members: 5}}
workload: register
concurrency: 10
rate: 200
duration: 30s
nemeses:
  - {fault: kill, nodes: leader}
  - {fault: pause, nodes: leader}
checkers: [linearizable]
