# A JobQueue keeps its jobs and usage records when all members lose power at once (needs FUSE).
target:
  kind: JobQueue
  spec:
    replicas: 3
    tenants: [{name: default, quota: {cpu: 3}}]
    scheduling: {leaseSeconds: 4, preemption: false}
workload: jobs
rate: 100
duration: 20s
nemeses:
  - combine: [{fault: power-loss, nodes: all}, {fault: kill, nodes: all, among: worker}]
    interval: 6s
    awaitReady: true
