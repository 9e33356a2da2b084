target: {kind: RaftCluster, spec: {members: 5}}
workload: {type: register, keys: 100, timeout: 250ms}
concurrency: 5
rate: 100
duration: 18s
nemeses:
  - {fault: kill, nodes: leader, interval: 1s, duration: 1s}
  - {fault: pause, nodes: leader, interval: 1s, duration: 1s}
  - {fault: partition, nodes: leader, interval: 1s, duration: 4s}
  - {fault: partition, shape: halves, interval: 1s, duration: 1s}
  - {fault: partition, shape: bridge, interval: 1s, duration: 1s}
  - {fault: partition, shape: majorities-ring, interval: 1s, duration: 1s}
  - {fault: delay, delay: 20ms, interval: 1s, duration: 1s}
