# A GeoStore keeps every acknowledged write when all regions lose their unsynced data (needs FUSE).
target:
  kind: GeoStore
  spec: {regions: [{name: eu, members: 3}, {name: us}]}
workload: {type: crdt, routing: random}
rate: 500
duration: 25s
nemeses:
  - {fault: power-loss, nodes: all, interval: 5s, duration: 1s, awaitReady: true}
  - {fault: power-loss, nodes: all, interval: 5s, duration: 1s, awaitReady: true, torn: true}
