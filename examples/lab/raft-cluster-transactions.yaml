# Conditional batches of a RaftCluster are strictly serializable under every shape of partition.
target: {kind: RaftCluster, spec: {members: 5}}
workload: list-append
rate: 100
duration: 30s
nemeses:
  - {fault: partition, nodes: leader}
  - {fault: partition, shape: halves}
  - {fault: partition, shape: bridge}
  - {fault: partition, shape: majorities-ring}
