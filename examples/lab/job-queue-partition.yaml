# A JobQueue keeps running jobs, one attempt at a time and within the quota, through partitions.
target:
  kind: JobQueue
  spec:
    replicas: 3
    tenants: [{name: default, quota: {cpu: 3}}]
    scheduling: {leaseSeconds: 4, preemption: false}
workload: jobs
rate: 100
duration: 57s
nemeses:
  - {fault: partition, nodes: leader, duration: 15s, awaitReady: true}
  - {fault: partition, nodes: one, among: worker, duration: 15s, awaitReady: true}
  - {fault: pause, nodes: leader, duration: 15s, awaitReady: true}
expect: {maxWriteOutage: 12s} # shorter than a fault, so jobs must finish during it
