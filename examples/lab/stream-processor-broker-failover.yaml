# A StreamProcessor publishes each record once while its brokers are killed and paused.
target:
  kind: StreamProcessor
  spec: {checkpoints: {intervalMs: 200}}
  dependency: {brokers: 3}
workload: pipeline
concurrency: 4
rate: 100
duration: 30s
nemeses:
  - {fault: kill, among: clg, duration: 5s, awaitReady: true}
  - {fault: pause, among: clg, duration: 8s, awaitReady: true}
  - {combine: [{fault: kill, among: clg}, kill], awaitReady: true}
