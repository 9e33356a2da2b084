# A StreamProcessor keeps its state while it is scaled and upgraded, also if a member dies while key groups move.
target:
  kind: StreamProcessor
  spec: {checkpoints: {intervalMs: 200}}
workload: pipeline
concurrency: 4
rate: 100
duration: 11s
nemeses:
  - {fault: scale, by: 2, interval: 1s, duration: 1s, awaitReady: true}
  - {fault: upgrade, interval: 1s, duration: 1s, awaitReady: true}
  # Member 2 starts to hand its key groups to member 1, which hangs and then dies.
  - combine: [{fault: pause, nodes: [1]}, {fault: terminate, nodes: [2]}, {fault: kill, nodes: [1]}]
    interval: 1s
    duration: 1s
    awaitReady: true
  - {combine: [{fault: scale, by: 1}, kill], interval: 1s, duration: 4s, awaitReady: true}
