# A StreamProcessor survives power loss, a full disk and corrupt files on one member (needs FUSE).
target: StreamProcessor
workload: pipeline
concurrency: 4
rate: 100
duration: 28s
nemeses:
  - {fault: power-loss, nodes: all, torn: true, duration: 1s, awaitReady: true}
  - {fault: disk-full, awaitReady: true}
  - {fault: disk-corrupt, duration: 1s, awaitReady: true}
