# A sharded key-value store. Each HTTP request chooses its consistency, and DynamoDB clients use it unchanged.
#
#   quorate example kvstore | quorate up -f -       on this machine
#   quorate example kvstore | kubectl apply -f -    on Kubernetes, with the operator running
#
# Commented-out fields show the defaults. Quorate's documentation describes every field in docs/reference/kvstore.md.
apiVersion: quorate.dev/v1alpha1
kind: KvStore
metadata:
  name: demo
  namespace: default
spec:
  # The number of members. Ranges move to new members, and off those that leave.
  replicas: 3

  # Refuses what AWS refuses, such as reserved words, so that an application tested here also runs there.
  # With `encryptedVolumes: true` tables may turn on encryption: see docs/kinds/kv-store/compatibility.md.
  dynamodb:
    strictValidation: true

  # The table `default` always exists, and accepts strong and eventual writes.
  # `tables: [{name: locks, writes: Strong}]` adds a table that refuses eventual ones.
  #tables: []

  # The number of members that store each range. It cannot change.
  #replicationFactor: 3

  #ranges:
  #  splitBytes: 8388608
  #  splitRequestsPerSecond: 2500
  #  mergeBytes: 1048576
  #  replaceAfterMs: 300000

  # The image (`image: registry.example.com/quorate:0.7.0`) defaults to the operator's, or on this machine to the
  # `quorate-kv-store` next to `quorate`.

  # The size can grow later; the class (`storageClassName: fast`) cannot change.
  #storage:
  #  size: 10Gi
  #  retention:
  #    whenDeleted: Retain
  #    whenScaled: Retain

  #resources:
  #  requests:
  #    cpu: 200m
  #    memory: 256Mi

  #limits:
  #  maxConnections: 4096
  #  maxValueBytes: 1048576
  #  requestTimeoutMs: 5000
  #  maxPendingRequests: 10000

  # Clients use TLS and the generated password in the Secret demo-kvs-auth. `quorate connect` supplies both.
  # The opt-outs are `auth: {anonymous: true}` and `tls: {clients: Plaintext}`.
  #auth: {}
  #tls:
  #  clients: Tls
  # With `backup: {schedule: "@daily", volume: {claimName: NAME}}` it is backed up: see docs/operate/backup.md.

  #service:
  #  type: ClusterIP

  #monitoring:
  #  scrapeAnnotations: true

  # Availability and latency objectives: see docs/operate/objectives.md.
  #slo:
  #  availability: 99.9%
  #  latency: 99%
  #  withinMs: 100
  #  windowDays: 30
  #  minFailures: 10

  #logging:
  #  format: Human
  #  filter: info

  #pods:
  #  spread: Preferred
  #  terminationGracePeriodSeconds: 30

  # With `rollout: {steps: [{members: 1, analyseSeconds: 300}]}` a canary is analysed before the other members are upgraded,
  # and a failed upgrade is rolled back: see docs/operate/rollouts.md.

  # If true, the operator makes no changes but still updates the status.
  #paused: false
