# A RaftCluster's etcd watches lose, repeat and reorder no event while leaders fail.
target: {kind: RaftCluster, protocol: etcd, spec: {etcd: {}}}
workload: watch
duration: 20s
nemeses:
  - {fault: pause, nodes: leader}
  - {fault: kill, nodes: leader}
  - {fault: partition, nodes: leader}
