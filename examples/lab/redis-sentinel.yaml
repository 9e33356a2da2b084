# Redis with Sentinel loses the writes that a partitioned primary acknowledged (needs redis-server).
# Verdict: invalid
target:
  protocol: redis
  nodes:
    - name: primary
      port: 6379
      command: [redis-server, redis.conf]
      files: &redis
        redis.conf: |
          bind {listen}
          replica-announce-ip {address}
          protected-mode no
          repl-diskless-sync-delay 0
    - name: replica
      count: 2
      port: 6379
      command: [redis-server, redis.conf, --replicaof, "{address:primary-0}", "6379"]
      files: *redis
    - name: sentinel
      count: 3
      port: 26379
      command: [redis-server, sentinel.conf, --sentinel]
      files:
        sentinel.conf: |
          bind {listen}
          sentinel announce-ip {address}
          sentinel monitor lab {address:primary-0} 6379 2
          sentinel known-replica lab {address:replica-0} 6379
          sentinel known-replica lab {address:replica-1} 6379
          sentinel down-after-milliseconds lab 1000
          sentinel failover-timeout lab 2000
workload: set
duration: 30s
nemeses: [{fault: partition, nodes: [primary-0], interval: 5s, duration: 10s, times: 1}]
