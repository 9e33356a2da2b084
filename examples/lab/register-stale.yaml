# The plan `register` with stale reads: a member that lags returns an overwritten value.
# Verdict: invalid
# Anomalies: stale-read
target: {kind: RaftCluster, spec: {members: 5}}
workload: {type: register, reads: stale, keys: 1}  # one key at a time, so that any lag shows
concurrency: 20
rate: 400
duration: 30s
nemeses:
  - {fault: kill, nodes: leader}
  - {fault: pause, nodes: minority}
checkers: [linearizable]
