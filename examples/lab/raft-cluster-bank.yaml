# Batches of a RaftCluster stay atomic while it is scaled and upgraded: a bank's total is constant.
target: RaftCluster
workload: bank
rate: 100
duration: 20s
nemeses: [{fault: kill, nodes: leader}, {fault: scale, by: 2, awaitReady: true}, upgrade]
