# A JobQueue finishes every job and bills each attempt once while its leader and workers are killed.
target:
  kind: JobQueue
  spec:
    replicas: 3
    workerPools: [{name: worker, minReplicas: 2, capacity: {cpu: 1, memory: 256Mi}}]
    scheduling: {leaseSeconds: 4}
workload: jobs
rate: 50
duration: 30s
nemeses:
  - {fault: kill, nodes: leader, interval: 2s, duration: 2s, awaitReady: true}
  - {fault: kill, among: worker, interval: 2s, duration: 2s, awaitReady: true}
