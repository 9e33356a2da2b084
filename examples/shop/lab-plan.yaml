# The store of the orders stays linearizable while one of its members is killed.
target: KvStore
workload: register
concurrency: 4
rate: 40
duration: 10s
nemeses: [{fault: kill, times: 1}]
