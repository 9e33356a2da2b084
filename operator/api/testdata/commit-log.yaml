# Good, bad and changed specs of a CommitLog: see quorate_api::cases. `old` makes a case an update; without `error`
# the resource is accepted; `by` says who refuses it: Rule (by default), Schema or Guard.

# --- good
- case: nothing but defaults
  spec: {}
- case: few large topics that are kept for a month
  spec: { topics: { partitions: 1, retentionMs: 2592000000 }, storage: { size: 1Ti } }
- case: certificates
  spec: { tls: { secretName: certificates } }
- case: certificates from now on
  old: {}
  spec: { tls: { secretName: certificates } }
- case: three brokers
  spec: { brokers: 3 }
- case: copies of what one broker has, and certificates
  old: {}
  spec: { brokers: 3, tls: { secretName: certificates } }
- case: more of them
  old: { brokers: 3 }
  spec: { brokers: 4 }
- case: fewer of them
  old: { brokers: 5 }
  spec: { brokers: 3 }
- case: objectives of its own
  spec: { slo: { availability: 99.99%, classes: { produce: { withinMs: 20 } } } }
- case: an upgrade by steps
  spec: { rollout: { steps: [{ members: 1, analyseSeconds: 60, pause: true }] } }
- case: a larger volume
  old: { storage: { size: 10Gi } }
  spec: { storage: { size: 20Gi } }

# --- bad, by the shape of the schema
- case: an unknown setting of topics
  spec: { topics: { replicas: 3 } }
  error: unknown field
  by: Schema

# --- bad, by a rule
- case: two brokers, of which none may be away
  spec: { brokers: 2 }
  error: brokers must be 1, or 3 to 100
- case: no broker
  spec: { brokers: 0 }
  error: brokers must be 1, or 3 to 100
- case: one broker that is to keep everything
  old: { brokers: 3 }
  spec: {}
  error: brokers cannot become 1 again
- case: certificates from now on, for several
  old: { brokers: 3 }
  spec: { brokers: 3, tls: { secretName: certificates } }
- case: topics without a partition
  spec: { topics: { partitions: 0 } }
  error: topics.partitions must be 1 to 1000
- case: records that go at once
  spec: { topics: { retentionMs: 0 } }
  error: topics.retentionMs must be at least 60000 (1 minute)
- case: no room for the offsets of groups
  spec: { limits: { partitionsPerBroker: 8 } }
  error: limits.partitionsPerBroker must be 16 to 10000
- case: too many series of committed offsets
  spec: { limits: { maxOffsetSeries: 50001 } }
  error: limits.maxOffsetSeries must be 0 to 50000
- case: an objective for what is not counted
  spec: { slo: { classes: { consume: { withinMs: 20 } } } }
  error: slo.classes must be produce
- case: a smaller volume
  old: { storage: { size: 20Gi } }
  spec: { storage: { size: 10Gi } }
  error: storage.size can only grow
- case: another class of disks
  old: {}
  spec: { storage: { storageClassName: fast } }
  error: storage.storageClassName cannot change

- case: partitions that never finish moving
  spec: { rebalance: { bytesPerSecond: 0 } }
  error: rebalance.bytesPerSecond must be at least

# --- authentication
- case: users and client certificates
  spec: { tls: { secretName: a }, auth: { usersSecretName: b, clientCaSecretName: c, superUsers: ["User:admin"] } }
- case: another super user beside the generated ones
  spec: { auth: { superUsers: ["User:ops"] } }
- case: a super user among anonymous clients
  spec: { auth: { anonymous: true, superUsers: ["User:admin"] } }
  error: auth.anonymous cannot be combined
- case: a Secret of users without a super user
  spec: { auth: { usersSecretName: b } }
  error: auth.superUsers needs
- case: users in something that is not a Secret
  spec: { auth: { usersSecretName: A/b, superUsers: ["User:admin"] } }
  error: must be names of Secrets
- case: a super user that is not a principal
  spec: { auth: { usersSecretName: b, superUsers: [admin] } }
  error: auth.superUsers needs
- case: clients with the brokers' CA
  spec: { tls: { secretName: a }, auth: { clientCaSecretName: a, superUsers: ["User:admin"] } }
  error: auth.clientCaSecretName needs tls
- case: an issuer of tokens
  spec:
    tls: { secretName: a }
    auth:
      usersSecretName: b
      superUsers: ["User:admin"]
      oauth: { issuer: i, audience: k, jwksUrl: "https://idp.example.com/keys", principalClaim: azp, caSecretName: c }
- case: tokens in plain text
  spec: { tls: { clients: Plaintext }, auth: { usersSecretName: b, superUsers: ["User:admin"], oauth: { issuer: i, audience: k, jwksUrl: "https://idp/" } } }
  error: auth.oauth needs tls
- case: keys in plain text
  spec:
    tls: { secretName: a }
    auth: { usersSecretName: b, superUsers: ["User:admin"], oauth: { issuer: i, audience: k, jwksUrl: "http://idp/" } }
  error: must be an https URL
  by: Guard
- case: a CA for keys on loopback without TLS
  spec:
    tls: { secretName: a }
    auth: { usersSecretName: b, superUsers: ["User:admin"], oauth: { issuer: i, audience: k, jwksUrl: "http://localhost/", caSecretName: c } }
  error: needs an https jwksUrl
  by: Guard
- case: an issuer that no egress rule reaches
  spec:
    tls: { secretName: a }
    networkPolicy: { egress: [] }
    auth: { usersSecretName: b, superUsers: ["User:admin"], oauth: { issuer: i, audience: k, jwksUrl: "https://idp.example.com/" } }
  error: needs a rule for the issuer
  by: Guard

# --- listeners
- case: an external listener with users
  spec:
    auth: { usersSecretName: b, superUsers: ["User:admin"] }
    listeners: { external: { type: LoadBalancer, advertisedHost: "{member}.example.com" } }
- case: an external listener that waives authentication
  spec: { auth: { anonymous: true }, listeners: { external: { type: NodePort, advertisedHost: 192.0.2.1, allowUnauthenticated: true } } }
- case: an external listener without authentication
  spec: { auth: { anonymous: true }, listeners: { external: { type: NodePort } } }
  error: allowUnauthenticated must be true with auth.anonymous, and only then
- case: a waiver that would have no effect
  spec:
    auth: { usersSecretName: b, superUsers: ["User:admin"] }
    listeners: { external: { type: NodePort, allowUnauthenticated: true } }
  error: allowUnauthenticated must be true with auth.anonymous, and only then
- case: an advertised host with a port
  spec: { listeners: { external: { type: NodePort, advertisedHost: "a:9094" } } }
  error: advertisedHost must be a DNS name
- case: one address for all load balancers
  spec: { listeners: { external: { type: LoadBalancer, advertisedHost: example.com } } }
  error: advertisedHost must contain {member}

# --- bad, by the guards alone
- case: where clients are sent
  spec: { podOverrides: { spec: { containers: [{ name: member, env: [{ name: QUORATE_ADVERTISED_HOST, value: a }] }] } } }
  error: "spec.podOverrides.spec.containers.member.env.QUORATE_ADVERTISED_HOST: "
  by: Guard
- case: a topic that is declared and deleted
  spec: { declaredTopics: [{ name: a }], deletedTopics: [a] }
  error: is already in declaredTopics
  by: Guard
- case: a replica on every broker
  spec: { brokers: 3, declaredTopics: [{ name: a, replicationFactor: 3, configs: { min.insync.replicas: "3" } }] }
- case: more replicas than brokers
  spec: { brokers: 3, declaredTopics: [{ name: a, replicationFactor: 4 }] }
  error: exceeds spec.brokers (3)
  by: Guard
- case: fewer replicas than must be in sync
  spec: { brokers: 3, declaredTopics: [{ name: a, replicationFactor: 2, configs: { min.insync.replicas: "3" } }] }
  error: is below the topic's min.insync.replicas (3)
  by: Guard
- case: the deletion of an internal topic
  spec: { deletedTopics: [__consumer_offsets] }
  error: is an internal topic
  by: Guard
- case: users without authentication
  spec: { auth: { anonymous: true }, users: [{ name: a }] }
  error: cannot be combined with auth.anonymous
  by: Guard
- case: an ACL without a name
  spec: { auth: { usersSecretName: u, superUsers: ["User:admin"] }, users: [{ name: a, acls: [{ resource: Topic, operations: [Read] }] }] }
  error: is required
  by: Guard
- case: ACLs of a super user
  spec: { auth: { usersSecretName: u, superUsers: ["User:admin"] }, users: [{ name: admin, acls: [{ resource: Cluster, operations: [Alter] }] }] }
  error: do not restrict a super user
  by: Guard
