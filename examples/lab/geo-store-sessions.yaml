# GeoStore sessions stay causally consistent while they move between partitioned regions.
target: {kind: GeoStore, spec: {sessionTimeoutMs: 100}}
workload: {type: set, reads: session, routing: random}
duration: 20s
nemeses: [{fault: partition, shape: one}, delay, clock-skew]
