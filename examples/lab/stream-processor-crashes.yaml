# A StreamProcessor publishes each record once while members are killed during checkpoints and commits.
target:
  kind: StreamProcessor
  spec: {checkpoints: {intervalMs: 100}} # a checkpoint or a commit is nearly always in progress
workload: pipeline
concurrency: 4
duration: 12s
nemeses:
  - {fault: kill, nodes: follower, interval: 2s, duration: 2s, awaitReady: true}
  - {fault: kill, nodes: leader, interval: 2s, duration: 2s, awaitReady: true}
  - {fault: kill, nodes: all, interval: 2s, duration: 1s, awaitReady: true}
