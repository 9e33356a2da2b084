# A RaftCluster's etcd API is linearizable while leaders fail.
target: {kind: RaftCluster, protocol: etcd, spec: {etcd: {}}}
workload: register
duration: 20s
nemeses:
  - {fault: pause, nodes: leader}
  - {fault: kill, nodes: leader}
  - {fault: partition, nodes: leader}
