# With AtLeastOnce, a StreamProcessor repeats the output since its last checkpoint after a crash.
# Verdict: invalid
# Anomalies: duplicate-output, repeated-update
target:
  kind: StreamProcessor
  spec: {guarantee: AtLeastOnce, checkpoints: {intervalMs: 10000}}
workload: pipeline
concurrency: 4
duration: 10s
nemeses: [{fault: kill, duration: 1s, awaitReady: true}]
