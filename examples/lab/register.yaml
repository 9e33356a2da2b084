# Five RaftCluster members stay linearizable while they are killed and paused.
target: {kind: RaftCluster, spec: {members: 5}}
workload: register
concurrency: 20
rate: 400
duration: 30s
nemeses:
  - {fault: kill, nodes: leader}
  - {fault: pause, nodes: minority}
checkers: [linearizable]
