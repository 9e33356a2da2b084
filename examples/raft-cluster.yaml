# A replicated key-value store of three members: it tolerates the loss of one.
#
#   quorate example raftcluster | quorate up -f -       on this machine
#   quorate example raftcluster | kubectl apply -f -    on Kubernetes, with the operator running
#
# Commented-out fields show the defaults. Quorate's documentation describes every field in docs/reference/raftcluster.md.
apiVersion: quorate.dev/v1alpha1
kind: RaftCluster
metadata:
  name: demo
  namespace: default
spec:
  # 1, 3, 5 or 7; change it at any time (`quorate scale raftcluster demo --replicas 5`).
  members: 3

  # Serves etcd's v3 API at `status.endpoints.etcd`: see docs/kinds/raft-cluster/compatibility.md, which also describes `history`.
  etcd: {}

  # The image (`image: registry.example.com/quorate:0.7.0`) defaults to the operator's, or on this machine to the
  # `quorate-raft-cluster` next to `quorate`.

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

  # Raise the election timeout where the network is slow; it must be at least five heartbeats.
  #timing:
  #  electionTimeoutMs: 1000
  #  heartbeatIntervalMs: 100

  # Without `compactAfterBytes`, the size of the log follows the memory request.
  #snapshots:
  #  compactAfterEntries: 10000
  #  keepEntries: 5000

  #limits:
  #  maxKeyBytes: 4096
  #  maxValueBytes: 1048576
  #  maxBatchOperations: 128
  #  maxBatchBytes: 4194304
  #  maxPageEntries: 1000
  #  maxPendingBytes: 67108864
  #  maxPendingRequests: 10000
  #  maxConnections: 4096
  #  maxSessions: 10000
  #  sessionLifetimeMs: 60000
  #  requestTimeoutMs: 5000
  #  lagBoundEntries: 1000
  #  freeSpaceReserveBytes: 67108864

  # `backup` and `restoreFrom` are described in docs/operate/backup.md.

  # Clients use TLS and the generated password in the Secret demo-rcl-auth. `quorate connect` supplies both.
  # The opt-outs are `auth: {anonymous: true}` and `tls: {clients: Plaintext}`.
  #auth: {}
  #tls:
  #  clients: Tls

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
