# A RaftCluster's revisions are safe fencing tokens while leaders are paused, killed and cut off.
target: RaftCluster
workload: lock
duration: 20s
nemeses:
  - {fault: pause, nodes: leader}
  - {fault: kill, nodes: leader}
  - {fault: partition, nodes: leader}
