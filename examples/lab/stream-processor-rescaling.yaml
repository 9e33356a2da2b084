# A StreamProcessor keeps its state while it is scaled and upgraded, also if a member dies while key groups move.
target:
  kind: StreamProcessor
  spec: {checkpoints: {intervalMs: 200}}
workload: pipeline
concurrency: 4
rate: 100
duration: 14s
nemeses:
  - {fault: scale, by: 2, interval: 1s, duration: 1s, awaitReady: true}
  - {fault: upgrade, interval: 1s, duration: 1s, awaitReady: true}
  # The first member gets its key groups back when it returns, and the kill interrupts that.
  - {fault: terminate, nodes: [0], interval: 1s, duration: 1s, awaitReady: true}
  - {fault: kill, nodes: [1], interval: 1s, duration: 1s}
  - {combine: [{fault: scale, by: 1}, kill], interval: 1s, duration: 4s, awaitReady: true}
