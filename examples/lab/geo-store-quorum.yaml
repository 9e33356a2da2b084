# Quorum reads of a GeoStore region see every quorum write while a member is killed.
target:
  kind: GeoStore
  spec: {regions: [{name: eu, members: 3}]}
workload: {type: crdt, reads: quorum, routing: random}
rate: 500
duration: 20s
nemeses: [{fault: kill, interval: 1s, duration: 2s, awaitReady: true}]
