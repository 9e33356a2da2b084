# A RaftCluster stays linearizable and recovers each of the five times that its leader is killed.
target: RaftCluster
workload: {type: register, keys: 40, deletes: true, routing: random}
rate: 500
duration: 35s
nemeses: [{fault: kill, nodes: leader, times: 5, awaitReady: true}]
expect: {maxWriteOutage: 10s}
