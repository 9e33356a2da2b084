# Only TLS protects peer messages from corruption.
target: {kind: RaftCluster, protocol: etcd, spec: {etcd: {}}}
workload: WORKLOAD
concurrency: 6
rate: 50
duration: 100s
nemeses:
  - {fault: kill, nodes: leader}
  - {fault: terminate, nodes: leader}
  - {fault: pause, nodes: leader}
  - {fault: partition, nodes: leader}
  - {fault: delay, nodes: leader}
  - {fault: corrupt-messages, nodes: leader}
  - {fault: clock-skew, nodes: leader}
  - {fault: clock-jump, nodes: leader}
  - {fault: disk-slow, nodes: leader}
  - {fault: disk-error, nodes: leader}
  - {fault: disk-full, nodes: leader, awaitReady: true}
  - {fault: power-loss, nodes: all, awaitReady: true}
  - {fault: disk-corrupt, awaitReady: true}
  - {fault: cpu-pressure, nodes: leader, awaitReady: true}
  - {fault: memory-pressure, nodes: leader, size: 32Mi}
  - {fault: scale, interval: 1s, awaitReady: true}
  - {fault: upgrade, interval: 1s, awaitReady: true}
