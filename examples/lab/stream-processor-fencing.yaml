# A paused or partitioned StreamProcessor member that returns after its key groups have moved publishes nothing twice.
target:
  kind: StreamProcessor
  spec: {standbyCopies: 1, checkpoints: {intervalMs: 200}}
workload: pipeline
concurrency: 4
duration: 42s
nemeses:
  - {fault: pause, nodes: follower, interval: 2s, duration: 12s, awaitReady: true}
  - {fault: pause, nodes: leader, interval: 2s, duration: 12s, awaitReady: true}
  - {fault: partition, nodes: one, interval: 2s, duration: 12s, awaitReady: true}
