# Every GeoStore region accepts increments during a partition, and the counters converge afterwards.
target: GeoStore
workload: counter
duration: 20s
nemeses: [{fault: partition, shape: one, duration: 5s}]
expect: {maxErrors: 0}
