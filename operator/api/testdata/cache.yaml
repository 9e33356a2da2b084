# Good, bad and changed specs of a Cache: see quorate_api::cases. `old` makes a case an update; without `error`
# the resource is accepted; `by` says who refuses it: Rule (by default), Schema or Guard.

# --- good
- case: nothing but defaults
  spec: {}
- case: one large member
  spec: { mode: Standalone, shards: 1, memory: 16Gi, eviction: Lru }
- case: members for a ring of the clients' own
  spec: { shards: 9, sharding: Client, memory: 1.5Gi }
- case: a volatile cache that evicts
  spec: { persistence: { enabled: false }, eviction: S3Fifo }
- case: a primary with the default replicas
  spec: { mode: Replicated, persistence: { appendFsync: Always } }
- case: a cache from before 0.7.0 that stays volatile
  old: {}
  spec: { persistence: { enabled: false } }
- case: a tier that is larger than memory
  spec: { tier: { size: 100Gi }, eviction: S3Fifo }
- case: the least memory, with values that fit it
  spec: { memory: 32Mi, limits: { maxValueBytes: 1048576 } }
- case: a limit that leaves room for a full member
  spec: { memory: 256Mi, resources: { limits: { memory: 400Mi } } }
- case: certificates and a password
  spec: { tls: { secretName: certificates }, auth: { secretName: password } }
- case: certificates and a password from now on
  old: {}
  spec: { tls: { secretName: certificates }, auth: { secretName: password } }
- case: objectives of its own
  spec: { slo: { availability: 99.99%, classes: { command: { withinMs: 5 } } } }
- case: keys that are hot sooner
  spec: { hotKeyRequests: 50 }
- case: an upgrade by steps
  spec: { rollout: { steps: [{ members: 1, analyseSeconds: 60, pause: true }] } }

- case: a cluster of three shards with a replica each
  spec: { mode: Cluster, shards: 3, replicas: 1, replication: { acknowledge: Replica } }
- case: more members that are each by themselves
  old: { shards: 1 }
  spec: { shards: 4, sharding: Client }
- case: more shards of a cluster, with more replicas
  old: { mode: Cluster, shards: 3 }
  spec: { mode: Cluster, shards: 4, replicas: 2 }
- case: fewer shards of a cluster
  old: { mode: Cluster, shards: 3 }
  spec: { mode: Cluster, shards: 2 }
- case: persistence added to a cache without a volume
  old: { persistence: { enabled: false } }
  spec: { persistence: { appendFsync: Always } }
- case: persistence and backups added to a cluster
  old: { mode: Cluster, shards: 3, persistence: { enabled: false } }
  spec: { mode: Cluster, shards: 3, backup: { volume: { claimName: backups } } }
- case: a standalone cache that gets replicas
  old: { persistence: {} }
  spec: { mode: Replicated, replicas: 2, persistence: { appendFsync: Always }, replication: { acknowledge: Replica } }

# --- bad, by the shape of the schema
- case: an unknown mode
  spec: { mode: Sentinel }
  error: unknown variant
  by: Schema
- case: an unknown policy
  spec: { eviction: Random }
  error: unknown variant
  by: Schema
- case: a password in plain sight
  spec: { auth: { password: hello } }
  error: unknown field
  by: Schema

# --- bad, by a rule
- case: no shards
  spec: { shards: 0 }
  error: shards must be 1 to 100
- case: independent shards behind one address
  spec: { shards: 3 }
  error: "add sharding: Client"
- case: the same, by scaling
  old: {}
  spec: { shards: 3 }
  error: "add sharding: Client"
- case: sharding by the clients of a cluster
  spec: { mode: Cluster, shards: 3, sharding: Client }
  error: sharding is for mode Standalone
- case: too many shards
  spec: { shards: 101, sharding: Client }
  error: shards must be 1 to 100
- case: keys that are hot though nobody asks for them
  spec: { hotKeyRequests: 0 }
  error: hotKeyRequests must be at least 1
- case: keys that may expire at once
  spec: { ttlJitterPercent: 100 }
  error: ttlJitterPercent must be 0 to 50
- case: fewer replicas than none
  spec: { replicas: -1 }
  error: replicas must be 0 to 5
- case: a cluster that loses its majority with one member
  spec: { mode: Cluster, shards: 1, replicas: 1 }
  error: shards times (1 + replicas) must be at least 3
- case: replicas that acknowledge, and are not there
  spec: { mode: Cluster, shards: 3, replicas: 0, replication: { acknowledge: Replica } }
  error: replication.acknowledge can be Replica only with replicas
- case: replicas of members that are each by themselves
  spec: { replicas: 2 }
  error: replicas and replication are for mode Cluster
- case: replicas that acknowledge, of members that are each by themselves
  spec: { replication: { acknowledge: Replica } }
  error: replicas and replication are for mode Cluster
- case: another mode
  old: { shards: 3, sharding: Client }
  spec: { mode: Cluster, shards: 3 }
  error: mode cannot change
- case: so few shards that one member would end the majority
  old: { mode: Cluster, shards: 3 }
  spec: { mode: Cluster, shards: 1, replicas: 1 }
  error: shards times (1 + replicas) must be at least 3
- case: a cluster that is to speak TLS from now on
  old: { mode: Cluster, shards: 3 }
  spec: { mode: Cluster, shards: 3, tls: { secretName: certificates } }
- case: a volume that is smaller
  old: { mode: Cluster, shards: 3, storage: { size: 4Gi } }
  spec: { mode: Cluster, shards: 3, storage: { size: 2Gi } }
  error: storage.size can only grow
- case: memory below the floor
  spec: { memory: 31Mi, limits: { maxValueBytes: 1048576 } }
  error: memory must be a quantity of at least 32Mi
- case: memory that is none
  spec: { memory: plenty }
  error: memory must be a quantity with a valid unit
- case: memory with the unit of redis.conf
  spec: { memory: 1gb }
  error: write 1Gi, not 1gb
- case: a volume size with a wrong unit
  spec: { storage: { size: 10GB } }
  error: write 10Gi, not 10gb or 10GB
- case: values that do not fit
  spec: { memory: 64Mi, limits: { maxValueBytes: 33554432 } }
  error: memory must hold 4 values of limits.maxValueBytes
- case: a limit for collections
  spec: { limits: { maxCollectionBytes: 1048576 } }
- case: collections without room
  spec: { limits: { maxCollectionBytes: 0 } }
  error: limits.maxCollectionBytes must be at least 1
- case: a request buffer without room
  spec: { limits: { maxRequestBytes: 1024 } }
  error: limits.maxRequestBytes must be 65536 (64 KiB) to
- case: a password's Secret that is no name
  spec: { auth: { secretName: My_Secret } }
  error: auth.secretName must be the name of a Secret
- case: objectives of a class that is not counted
  spec: { slo: { classes: { read: { withinMs: 5 } } } }
  error: slo.classes must be command
- case: a tier that is too small
  spec: { tier: { size: 1Mi }, eviction: S3Fifo }
  error: tier.size must be a quantity of at least 16Mi
- case: a tier that is off
  spec: { tier: { enabled: false } }
- case: a tier without a size
  spec: { tier: {}, eviction: S3Fifo }
  error: tier needs either a size
- case: a tier without eviction
  spec: { tier: { size: 64Mi } }
  error: tier holds evicted values
- case: a tier with eviction by TTL
  spec: { tier: { size: 64Mi }, eviction: VolatileTtl }
  error: eviction VolatileTtl moves no values to the tier
- case: the volume of a standalone cache removed
  old: { tier: { size: 64Mi }, eviction: S3Fifo }
  spec: { persistence: { enabled: false } }
  error: tier or persistence must stay
- case: a change of mode that leaves the saved keys behind
  old: { persistence: {} }
  spec: { mode: Replicated, persistence: { enabled: false } }
  error: persistence cannot be turned off
- case: replicas without a log
  spec: { mode: Replicated, persistence: { appendOnly: false } }
  error: persistence.appendOnly can be false only in mode Standalone
- case: a sync policy without a log
  spec: { persistence: { enabled: false, appendFsync: Always } }
  error: persistence.appendFsync is for the log
- case: several standalone members that become one keyspace
  old: { shards: 2, sharding: Client }
  spec: { mode: Replicated, replicas: 2 }
  error: mode cannot change
- case: a primary with one replica
  spec: { mode: Replicated, replicas: 1 }
  error: replicas must be at least 2 in mode Replicated
- case: one keyspace in two shards
  spec: { mode: Replicated, replicas: 2, shards: 2 }
  error: shards must be 1 in mode Replicated
- case: a master name without Sentinel
  spec: { sentinelMasterName: jobs }
  error: sentinelMasterName is for mode Replicated
- case: anonymous discovery without Sentinel
  spec: { anonymousSentinel: true }
  error: anonymousSentinel is for mode Replicated
- case: a master name with a space
  spec: { mode: Replicated, replicas: 2, sentinelMasterName: my jobs }
  error: sentinelMasterName must consist of
- case: synced writes that a failover would lose
  spec: { mode: Replicated, persistence: { appendFsync: Always }, replication: { acknowledge: Primary } }
  error: persistence.appendFsync Always needs replication.acknowledge Replica
- case: snapshots without a pause
  spec: { persistence: { intervalSeconds: 0 } }
  error: persistence.intervalSeconds must be
- case: backups without persistence
  spec: { persistence: { enabled: false }, backup: { volume: { claimName: backups } } }
  error: backup needs persistence
- case: a restore without persistence
  spec: { persistence: { enabled: false }, restoreFrom: { name: a, volume: { claimName: backups } } }
  error: restoreFrom needs persistence
- case: backups without a destination
  spec: { persistence: {}, backup: {} }
  error: backup needs exactly one
- case: a restore without a source
  spec: { persistence: {}, restoreFrom: { name: a } }
  error: restoreFrom needs exactly one
- case: a restore into an existing cache
  old: { persistence: {} }
  spec: { persistence: {}, restoreFrom: { name: a, volume: { claimName: backups } } }
  error: restoreFrom cannot be added
- case: an unknown class of keyspace events
  spec: { notifyKeyspaceEvents: Eq }
  error: notifyKeyspaceEvents must consist of
- case: an origin whose host a key could extend
  spec: { origins: [{ prefix: a, url: "http://catalog" }] }
  error: origins.url must be
- case: an origin whose values are never fresh
  spec: { origins: [{ prefix: a, url: "http://catalog/", ttlSeconds: 0 }] }
  error: origins.ttlSeconds must be
- case: an origin with a negative stale time
  spec: { origins: [{ prefix: a, url: "http://catalog/", staleSeconds: -1 }] }
  error: origins.staleSeconds must not
- case: an origin without time to answer
  spec: { origins: [{ prefix: a, url: "http://catalog/", timeoutMs: 0 }] }
  error: origins.timeoutMs must be

# --- bad, by the guards alone
- case: a tier that fills its volume
  spec: { tier: { size: 1Gi }, eviction: S3Fifo, persistence: { enabled: false }, storage: { size: 1Gi } }
  error: "spec.tier.size: must be at most 80% of storage.size"
  by: Guard
- case: a volume that is too small for two snapshots
  spec: { memory: 1Gi, persistence: { appendOnly: false }, storage: { size: 1Gi } }
  error: "spec.storage.size: must be at least 2048Mi"
  by: Guard
- case: a volume that is too small for the log
  spec: { memory: 512Mi, storage: { size: 1Gi } }
  error: "spec.storage.size: must be at least 1792Mi"
  by: Guard
- case: two origins for one prefix
  spec: { origins: [{ prefix: a, url: "http://one/" }, { prefix: a, url: "http://two/" }] }
  error: "spec.origins[1].prefix: "
  by: Guard
- case: a limit at which a full member would be ended
  spec: { memory: 256Mi, resources: { limits: { memory: 256Mi } } }
  error: "spec.resources.limits.memory: must be at least 352Mi"
  by: Guard
- case: the volume of the password
  spec: { podOverrides: { spec: { volumes: [{ name: quorate-auth, emptyDir: {} }] } } }
  error: "spec.podOverrides.spec.volumes.quorate-auth: "
  by: Guard
