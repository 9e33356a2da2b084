# Locks on a RaftCluster's etcd leases are fenced by revision while leaders fail.
target: {kind: RaftCluster, protocol: etcd, spec: {etcd: {}}}
workload: lock
duration: 20s
nemeses:
  - {fault: pause, nodes: leader}
  - {fault: kill, nodes: leader}
  - {fault: partition, nodes: leader}
