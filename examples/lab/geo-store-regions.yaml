# Three GeoStore regions of three members keep serving while members and whole regions fail.
target: {kind: GeoStore, spec: {replicas: 3}}
workload: {type: crdt, routing: random}
duration: 55s
nemeses:
  - combine: [{fault: pause, among: geo-eu}, {fault: pause, among: geo-us}, {fault: pause, among: geo-ap}]
    duration: 10s
  - {fault: pause, nodes: all, among: geo-us, duration: 10s}
  - combine: [{fault: kill, among: geo-eu}, {fault: kill, among: geo-us}, {fault: kill, among: geo-ap}]
    duration: 10s
  - {fault: kill, nodes: all, among: geo-ap, duration: 10s}
expect: {maxWriteOutage: 8s}
