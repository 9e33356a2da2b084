# A RaftCluster's revisions are safe fencing tokens while leaders pause and clocks jump.
target: RaftCluster
workload: lock
duration: 20s
nemeses:
  - {fault: pause, nodes: leader}
  - {fault: clock-jump, nodes: leader}
  - {fault: partition, nodes: leader}
