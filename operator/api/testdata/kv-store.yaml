# Good, bad and changed specs of a KvStore: see quorate_api::cases. `old` makes a case an update; without `error`
# the resource is accepted; `by` says who refuses it: Rule (by default), Schema or Guard.

# --- good
- case: nothing but defaults
  spec: {}
- case: a single member
  spec: { replicas: 1, replicationFactor: 1 }
- case: small ranges that never merge
  spec: { ranges: { splitBytes: 4096, mergeBytes: 0 } }
- case: fewer members
  old: { replicas: 7 }
  spec: { replicas: 4 }
- case: a strong default table
  spec: { tables: [{ name: default, writes: Strong }] }
- case: more tables, in another order
  old: { tables: [{ name: locks, writes: Strong }] }
  spec: { tables: [{ name: default, writes: Mixed }, { name: locks, writes: Strong }] }
- case: scheduled backups as point-in-time recovery
  spec:
    dynamodb: { backupsAsPointInTimeRecovery: true }
    backup: { schedule: "@daily", volume: { claimName: backups } }
- case: encrypted volumes
  spec: { dynamodb: { encryptedVolumes: true } }
- case: an objective for DynamoDB requests
  spec: { slo: { classes: { dynamodb: { withinMs: 20 } } } }

# --- bad
- case: an unknown mode
  spec: { tables: [{ name: a, writes: Eventual }] }
  error: unknown variant
  by: Schema
- case: two members
  spec: { replicas: 2, replicationFactor: 1 }
  error: replicas must be 1, or 3 to 100
- case: an even replication factor
  spec: { replicationFactor: 2 }
  error: replicationFactor must be 1, 3 or 5
- case: fewer members than copies
  spec: { replicas: 4, replicationFactor: 5 }
  error: replicas must be at least replicationFactor
- case: a separator in a table name
  spec: { tables: [{ name: "a,b" }] }
  error: tables must have names of lower-case letters
- case: a table listed twice
  spec: { tables: [{ name: a, writes: Mixed }, { name: a, writes: Strong }] }
  error: tables must have different names
- case: halves that would merge again
  spec: { ranges: { splitBytes: 65536, mergeBytes: 32768 } }
  error: must be at least 4 times mergeBytes
- case: point-in-time recovery without a schedule
  spec:
    dynamodb: { backupsAsPointInTimeRecovery: true }
    backup: { volume: { claimName: backups } }
  error: needs scheduled backups
- case: an unknown request class
  spec: { slo: { classes: { scan: { withinMs: 20 } } } }
  error: slo.classes must be read or write

# --- bad changes
- case: another replication factor
  old: { replicas: 5, replicationFactor: 3 }
  spec: { replicas: 5, replicationFactor: 5 }
  error: replicationFactor cannot change
- case: another mode
  old: { tables: [{ name: a, writes: Mixed }] }
  spec: { tables: [{ name: a, writes: Strong }] }
  error: tables cannot be removed or change their writes
- case: a removed table
  old: { tables: [{ name: a, writes: Strong }] }
  spec: {}
  error: tables cannot be removed or change their writes
- case: another mode for the unlisted default table
  old: {}
  spec: { tables: [{ name: default, writes: Strong }] }
  error: only at creation
- case: certificates from now on
  old: {}
  spec: { tls: { secretName: certificates } }
