# The cases of impacts.rs.

# --- fields that several kinds have
- kind: KvStore
  old: { backup: { keep: 30, volume: { claimName: b } } }
  new: { backup: { volume: { claimName: b } } }
  warns: ["spec.backup.keep 30 -> 7: the oldest backups"]
  refused: "Add `backup: {keep: 30}` to the spec to keep today's behaviour, or `backup: {keep: 7}` to accept that"
- kind: KvStore
  old: { backup: { keep: 30, volume: { claimName: b } } }
  new: { backup: { keep: 7, volume: { claimName: b } } }
  warns: ["spec.backup.keep 30 -> 7"]
- { kind: KvStore, old: { backup: { keep: 2, volume: { claimName: b } } }, new: { backup: { volume: { claimName: b } } } }
- { kind: KvStore, old: { backup: { keep: 30, volume: { claimName: b } } }, new: {} }
- kind: KvStore
  old: { replicas: 5 }
  new: { storage: { retention: { whenDeleted: Delete, whenScaled: Delete } } }
  warns: [spec.storage.retention.whenDeleted Retain -> Delete, spec.storage.retention.whenScaled Retain -> Delete]

- kind: KvStore
  old: { auth: { anonymous: true }, tls: { clients: Plaintext } }
  new: {}
  warns: ["spec.auth {anonymous: true} -> {}", "spec.tls {clients: Plaintext} -> {}"]
  refused: "Add `auth: {anonymous: true}` to the spec to keep today's behaviour, or `auth: {}` to accept that"
- { kind: KvStore, old: { auth: { anonymous: true }, tls: { clients: Plaintext } }, new: { auth: {}, tls: {} } }
- { kind: KvStore, old: { auth: { secretName: own } }, new: {}, warns: [spec.auth], refused: "Add `auth: {secretName: own}`" }
- { kind: KvStore, old: { tls: { secretName: own } }, new: {}, warns: [spec.tls], refused: "Add `tls: {secretName: own}`" }
- { kind: KvStore, old: { auth: { secretName: a-kvs-auth }, tls: { issuer: Operator } }, new: {} }
- kind: CommitLog
  old: { auth: { usersSecretName: own, superUsers: ["User:root"] } }
  new: {}
  warns: [spec.auth]
  refused: 'superUsers: ["User:root"]'
- kind: KvStore
  old: { networkPolicy: { clients: [], egress: [] } }
  new: { networkPolicy: {} }
  warns: ["spec.networkPolicy.clients [] -> ", "spec.networkPolicy.egress [] -> [{}]"]
  refused: "Add `networkPolicy: {clients: []}`"
- { kind: KvStore, old: { networkPolicy: { clients: [] } }, new: { networkPolicy: { enabled: false } } }
- { kind: KvStore, old: { networkPolicy: { clients: [{ namespaceSelector: {} }, { ipBlock: { cidr: 0.0.0.0/0 } }], egress: [{}] } }, new: {} }
- kind: CommitLog
  old: { users: [{ name: a, acls: [{ resource: Topic, name: t, operations: [Read], deny: true }] }] }
  new: {}
  warns: [spec.users]
  refused: "`users: []`"
- { kind: CommitLog, old: { users: [{ name: a, acls: [{ resource: Topic, name: t, operations: [Read] }] }] }, new: {} }
- kind: Cache
  old: { auth: { anonymous: true }, acl: { secretName: users } }
  new: { auth: { anonymous: true } }
  warns: [spec.acl]
  refused: full access
- { kind: Cache, old: { acl: { secretName: users } }, new: {} }

- kind: RaftCluster
  old: { history: { retentionMs: 0, maxBytes: 999000000 } }
  new: {}
  warns: [spec.history.retentionMs 0 -> 3600000, spec.history.maxBytes 999000000 -> 268435456]
  refused: "Add `history: {retentionMs: 0}`"
- { kind: RaftCluster, old: {}, new: { history: { retentionMs: 1000 } }, warns: [spec.history.retentionMs 3600000 -> 1000] }
- { kind: RaftCluster, old: {}, new: { history: { retentionMs: 0 }, snapshots: { keepEntries: 0 } } }
- { kind: RaftCluster, old: { history: { retentionMs: 1000 } }, new: {} }
- { kind: RaftCluster, old: { etcd: {} }, new: {}, warns: ["spec.etcd: is removed"] }

- kind: Cache
  old: { memory: 1Gi }
  new: {}
  warns: [spec.memory 1Gi -> 256Mi]
  refused: "Add `memory: 1Gi`"
- kind: Cache
  old: { memory: 1Gi }
  new: { memory: 256Mi, eviction: Lru }
  warns: [spec.memory 1Gi -> 256Mi, spec.eviction NoEviction -> Lru]
- { kind: Cache, old: { eviction: Lru }, new: {}, warns: ["spec.eviction Lru -> NoEviction: writes are refused"], refused: "Add `eviction: Lru`" }
- { kind: Cache, old: { shards: 3, sharding: Client }, new: {}, warns: ["spec.shards 3 -> 1: the keys of the removed"], refused: "Add `shards: 3`" }
- { kind: Cache, old: {}, new: { shards: 2, sharding: Client, hotKeyRequests: 5 } }
- { kind: Cache, old: {}, new: { memory: 1Gi } }
- { kind: Cache, old: { persistence: { enabled: false } }, new: { persistence: { enabled: false }, memory: 1Gi }, warns: ["spec.persistence: is off"] }
- kind: Cache
  old: { eviction: S3Fifo, persistence: { enabled: false } }
  new: { eviction: S3Fifo }
  warns: ["spec.persistence.enabled false -> true: a log limits"]
  refused: "Add `persistence: {enabled: false}`"
- kind: Cache
  old: { mode: Replicated, persistence: { enabled: false } }
  new: { mode: Replicated, memory: 1Gi }
  warns: [spec.persistence.enabled false -> true]
  refused: "Add `persistence: {enabled: false}`"
- { kind: Cache, old: { persistence: { enabled: false } }, new: { persistence: {} }, warns: [spec.persistence.enabled false -> true] }
- { kind: Cache, old: { persistence: { enabled: false } }, new: {}, warns: [spec.persistence.enabled false -> true], refused: "Add `persistence: {enabled: false}`" }
- { kind: Cache, old: { persistence: { enabled: false } }, new: { persistence: { enabled: false }, mode: Replicated, memory: 1Gi } }
- kind: Cache
  old: { mode: Cluster, shards: 3, replicas: 0, persistence: { enabled: false } }
  new: { mode: Cluster, shards: 3, replicas: 0, persistence: { enabled: false }, image: b }
  warns: ["spec.persistence: is off"]
- kind: Cache
  old: { mode: Cluster, shards: 3, replicas: 0, persistence: { enabled: false } }
  new: { mode: Cluster, shards: 3, replicas: 0 }
  warns: [spec.persistence.enabled false -> true]
  refused: "Add `persistence: {enabled: false}`"
- kind: Cache
  old: { mode: Cluster, shards: 3, replicas: 1, replication: { acknowledge: Primary } }
  new: { mode: Cluster, shards: 3, replicas: 1 }
  warns: [spec.replication.acknowledge Primary -> Replica]
  refused: "Add `replication: {acknowledge: Primary}`"
- { kind: Cache, old: { mode: Replicated, replication: { acknowledge: Primary } }, new: { mode: Replicated } }
- kind: Cache
  old: { eviction: Lru, tier: { size: 64Mi }, persistence: { enabled: false } }
  new: { eviction: Lru, tier: { size: 64Mi } }
  warns: ["spec.tier: loses its values", spec.persistence.enabled false -> true]
  refused: "Add `persistence: {enabled: false}`"
- kind: Cache
  old: { eviction: Lru, tier: { size: 64Mi } }
  new: { eviction: Lru, tier: { size: 64Mi }, persistence: { enabled: false } }
  warns: ["spec.tier: loses its values", "spec.persistence: is turned off"]
- kind: Cache
  old: { eviction: Lru, tier: { size: 64Mi } }
  new: { eviction: Lru }
  warns: ['spec.tier {size: "64Mi"} -> {enabled: false}']
  refused: 'Add `tier: {size: "64Mi"}` to the spec to keep today''s behaviour, or `tier: {enabled: false}`'
- { kind: Cache, old: { eviction: Lru, tier: { size: 64Mi } }, new: { eviction: Lru, tier: { enabled: false } }, warns: [spec.tier] }
- { kind: Cache, old: { eviction: Lru, tier: { size: 64Mi } }, new: { eviction: Lru, tier: { size: 32Mi } }, warns: [spec.tier] }
- { kind: Cache, old: { tier: { enabled: false } }, new: {} }
- kind: Cache
  old: { eviction: Lru, tier: { size: 64Mi } }
  new: { eviction: Lru, tier: { size: 64Mi }, image: b }

- kind: RateLimiter
  old: { rules: [{ name: a, limit: 5 }] }
  new: {}
  warns: ["spec.rules: the counted usage of these rules is discarded: a"]
  refused: "spec.rules: is omitted"
- kind: RateLimiter
  old: { rules: [{ name: a, limit: 5 }, { name: b, limit: 5 }, { name: c, limit: 5 }, { name: d, limit: 5 }] }
  new: { rules: [{ name: a, limit: 9 }, { name: b, limit: 5, by: [k] }, { name: c, limit: 5, unit: Day }] }
  warns: ["spec.rules: the counted usage of these rules is discarded: b, c, d"]
- kind: RateLimiter
  old: { rules: [{ name: a, limit: 5, unit: Day }] }
  new: { rules: [{ name: a, limit: 5, unit: Day }], image: b }
- kind: RateLimiter
  old: { rules: [{ name: a, limit: 5, unit: Day }], persistence: { enabled: false } }
  new: { rules: [{ name: a, limit: 5, unit: Day }], persistence: { enabled: false }, image: b }
  warns: ["spec.persistence: is off"]
- kind: RateLimiter
  old: { rules: [{ name: a, limit: 5, unit: Day }], persistence: { enabled: false } }
  new: { rules: [{ name: a, limit: 5, unit: Day }] }
  warns: [spec.persistence.enabled false -> true]
  refused: "Add `persistence: {enabled: false}`"
- { kind: RateLimiter, old: { persistence: { enabled: false } }, new: {} }
- { kind: RateLimiter, old: {}, new: { image: b } }

- kind: CommitLog
  old: { brokers: 3, declaredTopics: [{ name: a, replicationFactor: 3 }, { name: b, replicationFactor: 1 }] }
  new: { brokers: 3, declaredTopics: [{ name: a, replicationFactor: 2 }, { name: b, replicationFactor: 2 }] }
  warns: ["spec.declaredTopics[a].replicationFactor 3 -> 2"]
- kind: CommitLog
  old: { brokers: 3 }
  new: { brokers: 3, declaredTopics: [{ name: a, replicationFactor: 2 }, { name: b, replicationFactor: 3 }] }
  warns: ["spec.declaredTopics[a].replicationFactor: if the topic exists"]
- { kind: CommitLog, old: {}, new: { deletedTopics: [a] }, warns: [spec.deletedTopics permanently deletes] }
- kind: CommitLog
  old: { topics: { retentionMs: 2592000000 } }
  new: {}
  warns: [spec.topics.retentionMs 2592000000 -> 604800000]
  refused: "Add `topics: {retentionMs: 2592000000}`"
- kind: CommitLog
  old: { topics: { retentionMs: 2592000000 } }
  new: { topics: { retentionMs: 604800000 } }
  warns: [spec.topics.retentionMs 2592000000 -> 604800000]
- kind: CommitLog
  old: {}
  new: { declaredTopics: [{ name: history, configs: { max.message.bytes: "2000000" } }, { name: b }] }
  warns: ["spec.declaredTopics[history].configs: if the topic exists, omitted configs are reset"]
- kind: CommitLog
  old: { declaredTopics: [{ name: a }] }
  new: { declaredTopics: [{ name: a, configs: { retention.ms: "5" } }] }
  warns: ["spec.declaredTopics[a].configs: if the topic exists, records older than retention.ms are deleted"]
- kind: CommitLog
  old: { declaredTopics: [{ name: a, configs: { retention.ms: "-1", cleanup.policy: compact, segment.ms: "5" } }] }
  new: { declaredTopics: [{ name: a, configs: {} }] }
  warns: ["spec.declaredTopics[a].configs.cleanup.policy", "spec.declaredTopics[a].configs.retention.ms"]
  refused: 'Add `configs: {retention.ms: "-1"}` to that entry'
- kind: CommitLog
  old: { declaredTopics: [{ name: a, configs: { retention.ms: "700000000" } }] }
  new: { declaredTopics: [{ name: a, configs: {} }], topics: { retentionMs: 800000000 } }
  warns: ["spec.declaredTopics[a].configs.retention.ms"]
  refused: 'retention.ms: "700000000"'
- kind: CommitLog
  old: { declaredTopics: [{ name: a, configs: { retention.ms: "-1" } }] }
  new: { declaredTopics: [{ name: a, configs: { retention.ms: "604800000", retention.bytes: "9", cleanup.policy: compact } }] }
  warns:
    - spec.declaredTopics[a].configs.cleanup.policy delete -> compact
    - spec.declaredTopics[a].configs.retention.bytes -1 -> 9
    - spec.declaredTopics[a].configs.retention.ms -1 -> 604800000
- kind: CommitLog
  old: { declaredTopics: [{ name: a, configs: { retention.ms: "5" } }, { name: b, configs: { retention.ms: "-1" } }, { name: c, configs: { retention.ms: "-1" } }] }
  new: { declaredTopics: [{ name: a, configs: {} }, { name: b }] }

- kind: GeoStore
  old: { regions: [{ name: eu }, { name: sa, members: 0 }] }
  new: { regions: [{ name: eu }] }
  warns: ["spec.regions: the volumes of these regions are deleted: sa"]
- kind: GeoStore
  old: { regions: [{ name: eu }, { name: sa, members: 0 }] }
  new: {}
  warns: [spec.regions]
  refused: "spec.regions: is omitted"
- { kind: GeoStore, old: { regions: [{ name: eu }, { name: sa }] }, new: { regions: [{ name: eu }, { name: sa, members: 0 }] } }
- { kind: GeoStore, old: { strictIsolation: false }, new: {}, warns: [spec.strictIsolation false -> true], refused: "spec.strictIsolation: is omitted" }
- { kind: GeoStore, old: { allowMultipleWinners: true }, new: {}, warns: [spec.allowMultipleWinners true -> false], refused: "spec.allowMultipleWinners: is omitted" }
- { kind: GeoStore, old: { allowMultipleWinners: true }, new: { allowMultipleWinners: false }, warns: [spec.allowMultipleWinners true -> false] }
- kind: GeoStore
  old: &narrowed { tls: { secretName: s }, memberService: {}, remotePeers: [{ ipBlock: { cidr: 192.0.2.0/24 } }] }
  new: { tls: { secretName: s }, memberService: {} }
  warns: [spec.remotePeers]
  refused: 'Add `remotePeers: [{ipBlock: {cidr: "192.0.2.0/24"}}]`'
- kind: GeoStore
  old: *narrowed
  new: &opened { tls: { secretName: s }, memberService: {}, remotePeers: [{ namespaceSelector: {} }, { ipBlock: { cidr: 0.0.0.0/0 } }] }
- { kind: GeoStore, old: *opened, new: { tls: { secretName: s }, memberService: {} } }
- { kind: GeoStore, old: *narrowed, new: { tls: { secretName: s } } }
- { kind: GeoStore, old: *narrowed, new: { tls: { secretName: s }, memberService: {}, networkPolicy: { enabled: false } } }

- kind: JobQueue
  old: { limits: { maxFinishedJobs: 20000, maxRecords: 2000000, maxLogBytes: 300000000, maxFileBytes: 5000000000 } }
  new: {}
  warns: [spec.limits.maxFinishedJobs 20000 -> 10000, spec.limits.maxRecords, spec.limits.maxLogBytes, spec.limits.maxFileBytes]
  refused: "Add `limits: {maxFinishedJobs: 20000}`"
- { kind: JobQueue, old: {}, new: { limits: { maxFinishedJobs: 5, maxJobs: 5 } }, warns: [spec.limits.maxFinishedJobs 10000 -> 5] }
- { kind: JobQueue, old: { tenants: [{ name: a }] }, new: {}, warns: [spec.tenants], refused: "used again: a" }
- { kind: JobQueue, old: { tenants: [{ name: a }, { name: b }] }, new: { tenants: [{ name: b }] }, warns: [spec.tenants] }
- { kind: JobQueue, old: { files: { volume: { claimName: f } } }, new: {}, warns: [spec.files], refused: "or `files: {}` to accept" }
- { kind: JobQueue, old: { files: { volume: { claimName: f } } }, new: { files: {} }, warns: [spec.files] }
- { kind: JobQueue, old: { files: {} }, new: {} }
- kind: JobQueue
  old: { tenants: &two [{ name: a }, { name: b }], workerPools: [{ name: worker, shared: true }] }
  new: { tenants: *two }
  warns: ["spec.workerPools: the shared pool worker"]
  refused: "shared: true"
- { kind: JobQueue, old: {}, new: { files: { volume: { claimName: f } } } }

- kind: StreamProcessor
  old: &counts
    sql: &sql |
      CREATE TABLE a (k INT) WITH ('connector' = 'datagen');
      CREATE TABLE b (k INT, n BIGINT) WITH ('connector' = 'blackhole');
      CREATE TABLE c (k INT, n BIGINT) WITH ('connector' = 'blackhole');
      INSERT INTO b SELECT k, COUNT(*) FROM a GROUP BY k;
      INSERT INTO c SELECT k + 1, COUNT(*) FROM a GROUP BY k + 1;
  new: { sql: *sql, reset: now }
  warns: ["spec.reset: all state"]
- { kind: StreamProcessor, old: { sql: *sql, reset: now }, new: *counts }
- { kind: StreamProcessor, old: *counts, new: { sql: *sql, stateTtlSeconds: 60 }, warns: [spec.stateTtlSeconds unset -> 60] }
- { kind: StreamProcessor, old: { sql: *sql, stateTtlSeconds: 60 }, new: *counts }
- kind: StreamProcessor
  old:
    commitLog: { name: events, user: job }
    lateRows: Drop
    sql: &timed |
      CREATE TABLE a (t TIMESTAMP(3), WATERMARK FOR t AS t) WITH ('connector' = 'datagen');
      CREATE TABLE b (t TIMESTAMP(3)) WITH ('connector' = 'kafka', 'topic' = 'b', 'format' = 'json');
      INSERT INTO b SELECT t FROM a;
  new: { commitLog: { name: events, user: job }, sql: *timed }
  warns: [spec.lateRows Drop -> Keep]
  refused: "Add `lateRows: Drop`"
- { kind: StreamProcessor, old: { commitLog: { name: events }, lateRows: Drop, sql: *timed }, new: { commitLog: { name: events }, sql: *timed } }
- kind: StreamProcessor
  old: *counts
  new:
    sql: |
      CREATE TABLE a (k INT) WITH ('connector' = 'datagen');
      CREATE TABLE b (k INT, n BIGINT) WITH ('connector' = 'blackhole');
      SET 'table.exec.state.ttl' = '1 h';
      INSERT INTO b SELECT k, COUNT(*) FROM a GROUP BY k;
  warns: ["spec.sql: the state of c.aggregate is discarded", "spec.sql: the state of b.aggregate expires sooner"]

- { kind: WebApp, old: { image: a, replicas: 3 }, new: { image: b } }
- kind: WebApp
  old: &closed { image: a, security: { clients: [] } }
  new: { image: a }
  warns: ["spec.security.clients [] -> "]
  refused: '`security: {clients: [{namespaceSelector: {}}, {ipBlock: {cidr: "0.0.0.0/0"}}]}` to accept that'
- kind: WebApp
  old: *closed
  new: { image: a, security: { clients: [{ namespaceSelector: {} }, { ipBlock: { cidr: 0.0.0.0/0 } }] } }
- kind: WebApp
  old: { image: a, security: { clients: [{ namespaceSelector: {} }, { ipBlock: { cidr: 0.0.0.0/0 } }, { ipBlock: { cidr: "::/0" } }] } }
  new: { image: a }
- { kind: WebApp, old: *closed, new: { image: a, security: { networkPolicy: none } } }
- kind: WebApp
  old: &strict { image: a, security: { networkPolicy: strict } }
  new: { image: a }
  warns: [spec.security.networkPolicy strict -> ingress]
  refused: "Add `security: {networkPolicy: strict}`"
- { kind: WebApp, old: *strict, new: { image: a, security: { networkPolicy: ingress } } }
