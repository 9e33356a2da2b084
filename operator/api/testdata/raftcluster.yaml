# Good, bad and changed specs of a RaftCluster: see quorate_api::cases. `old` makes a case an update; without `error`
# the resource is accepted; `by` says who refuses it: Rule (by default), Schema or Guard.

# --- good
- case: nothing but defaults
  spec: {}
- case: one member
  spec: { members: 1 }
- case: seven members
  spec: { members: 7 }
- case: the longest name
  name: a234567890123456789012345678901234567890
  spec: {}
- case: a name with digits and dashes
  name: store-2-eu
  spec: {}
- case: part of a block, the rest by default
  spec: { timing: { electionTimeoutMs: 500 }, limits: { maxValueBytes: 65536 }, storage: { size: 1Gi } }
- case: the shortest election that outlasts five heartbeats
  spec: { timing: { electionTimeoutMs: 500, heartbeatIntervalMs: 100 } }
- case: an image by digest
  spec: { image: "registry.example.com:5000/quorate/raft-cluster@sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855" }
- case: a version with a pre-release
  spec: { image: "raft:v2", version: 1.2.3-rc.1 }
- case: a size in decimal units
  spec: { storage: { size: 20G } }
- case: hosts and origins beside the own
  spec: { allowedHosts: [store.example.com, "*.shop.example.com"], allowedOrigins: ["https://*.panel.example.com:8443"] }
- case: a CPU count without quotes
  spec: { resources: { requests: { cpu: 1, memory: 1Gi }, limits: { memory: 2Gi } } }
- case: every curated field of the pods
  spec:
    pods:
      nodeSelector: { disk: nvme }
      tolerations:
        - { key: dedicated, operator: Equal, value: quorate, effect: NoSchedule }
        - { operator: Exists, effect: NoExecute, tolerationSeconds: 60 }
      spread: Required
      priorityClassName: important
      imagePullSecrets: [registry]
      terminationGracePeriodSeconds: 60
- case: logs for machines, one module in detail
  spec: { logging: { format: Json, filter: "info,quorate_multi_raft=debug" } }
- case: a sidecar and a variable of its own
  spec:
    podOverrides:
      metadata: { annotations: { example.com/team: storage } }
      spec:
        containers:
          - { name: member, env: [{ name: TZ, value: UTC }] }
          - { name: tail, image: "busybox:1.37", args: [tail, -f, /dev/null] }
- case: objectives of its own, and others for writes
  spec: { slo: { availability: 99.95%, windowDays: 28, classes: { write: { latency: 95%, withinMs: 250 } } } }
- case: an upgrade by steps
  spec: { rollout: { steps: [{ members: 1, analyseSeconds: 300 }, { members: 1, pause: true }, { members: 2 }] } }
- case: an upgrade that waits for a person where it does not do
  spec: { rollout: { rollback: Never } }

# --- bad, by the shape of the schema
- case: an unknown field
  spec: { replicas: 3 }
  error: unknown field
  by: Schema
- case: an unknown field in a block
  spec: { storage: { class: fast } }
  error: unknown field
  by: Schema
- case: a word for a number
  spec: { members: three }
  error: invalid type
  by: Schema
- case: an unknown service type
  spec: { service: { type: ExternalName } }
  error: unknown variant
  by: Schema
- case: an unknown retention
  spec: { storage: { retention: { whenDeleted: Keep } } }
  error: unknown variant
  by: Schema
- case: an unknown log format
  spec: { logging: { format: XML } }
  error: unknown variant
  by: Schema
- case: two sources of certificates
  spec: { tls: { secretName: a, issuer: Operator } }
  error: tls takes only one
- case: a password for anonymous clients
  spec: { auth: { secretName: a, anonymous: true } }
  error: auth.anonymous cannot be combined
- case: both opt-outs
  spec: { auth: { anonymous: true }, tls: { clients: Plaintext } }

# --- bad, by a rule
- case: a name of 41 characters
  name: a2345678901234567890123456789012345678901
  spec: {}
  error: metadata.name must be a DNS label of at most 40 characters
- case: a name with a dot
  name: demo.eu
  spec: {}
  error: metadata.name must be a DNS label of at most 40 characters
- case: a name that begins with a digit
  name: 2demo
  spec: {}
  error: that begins with a letter
- case: no members
  spec: { members: 0 }
  error: 0 would leave no member to hold the data
- case: an even number of members
  spec: { members: 4 }
  error: an even number tolerates no more failures
- case: nine members
  spec: { members: 9 }
  error: more would only slow every write
- case: fewer than none
  spec: { members: -1 }
  error: it cannot be negative
- case: an empty image
  spec: { image: "" }
  error: image must be an image reference without spaces
- case: an image with a space
  spec: { image: "raft cluster:1" }
  error: image must be an image reference without spaces
- case: a version that is no label
  spec: { version: 1.2.3+build }
  error: version must be letters, digits
- case: a size that is none
  spec: { storage: { size: large } }
  error: storage.size must be a quantity with a valid unit
- case: a size too small
  spec: { storage: { size: 511Mi } }
  error: storage.size must be a quantity of at least 512Mi
- case: a negative size
  spec: { storage: { size: -10Gi } }
  error: storage.size must be a quantity
- case: an empty class
  spec: { storage: { storageClassName: "" } }
  error: storage.storageClassName must be the name of a StorageClass
- case: an allowed host with a port
  spec: { allowedHosts: ["store.example.com:7070"] }
  error: allowedHosts must be names in lower case without a port
- case: an allowed host that is all
  spec: { allowedHosts: ["*"] }
  error: allowedHosts must be names in lower case without a port
- case: an allowed origin without scheme
  spec: { allowedOrigins: [panel.example.com] }
  error: allowedOrigins must be scheme, name and port
- case: an allowed origin with a path
  spec: { allowedOrigins: ["https://panel.example.com/"] }
  error: allowedOrigins must be scheme, name and port
- case: an election that one lost heartbeat begins
  spec: { timing: { electionTimeoutMs: 499, heartbeatIntervalMs: 100 } }
  error: timing.electionTimeoutMs must be at least 5 times heartbeatIntervalMs
- case: a heartbeat of zero
  spec: { timing: { heartbeatIntervalMs: 0 } }
  error: timing.heartbeatIntervalMs must be 10 to 10000 (10 seconds); leave it out for 100
- case: an election longer than a minute
  spec: { timing: { electionTimeoutMs: 60001 } }
  error: timing.electionTimeoutMs must be 50 to 60000 (1 minute)
- case: more kept than compacted
  spec: { snapshots: { compactAfterEntries: 5000, keepEntries: 5000 } }
  error: snapshots.compactAfterEntries must be more than keepEntries
- case: a snapshot after every entry
  spec: { snapshots: { compactAfterEntries: 1, keepEntries: 0 } }
  error: snapshots.compactAfterEntries must be at least 100; leave it out for 10000
- case: a limit of zero
  spec: { limits: { maxConnections: 0 } }
  error: limits.maxConnections must be 1 to 1048576; leave it out for 4096
- case: a negative limit
  spec: { limits: { freeSpaceReserveBytes: -1 } }
  error: limits.freeSpaceReserveBytes must be at least 0
- case: a request that may take an hour
  spec: { limits: { requestTimeoutMs: 3600000 } }
  error: limits.requestTimeoutMs must be 1 to 600000 (10 minutes)
- case: a reserve beyond the volume
  spec: { storage: { size: 1Gi }, limits: { freeSpaceReserveBytes: 1073741824 } }
  error: storage.size must hold limits.freeSpaceReserveBytes
- case: a reserve beyond any disk
  spec: { limits: { freeSpaceReserveBytes: 9223372036854775807 } }
  error: storage.size must hold limits.freeSpaceReserveBytes
- case: a log that is cut too late for the volume
  spec: { storage: { size: 10Gi }, snapshots: { compactAfterBytes: 5368709120 } }
  error: storage.size must hold limits.freeSpaceReserveBytes and twice snapshots.compactAfterBytes
- case: a value larger than a message
  spec: { limits: { maxValueBytes: 8388609 } }
  error: limits.maxValueBytes must be 1 to 8388608 (8 MiB)
- case: a value that no queue takes
  spec: { limits: { maxValueBytes: 8388608, maxPendingBytes: 8388607 } }
  error: limits.maxPendingBytes must be at least maxValueBytes
- case: a batch that no queue takes
  spec: { limits: { maxPendingBytes: 2097152 } }
  error: limits.maxPendingBytes must be at least maxBatchBytes
- case: a session of half a second
  spec: { limits: { sessionLifetimeMs: 500 } }
  error: limits.sessionLifetimeMs must be 1000 (1 second) to 86400000 (1 day)
- case: a session of two days
  spec: { limits: { sessionLifetimeMs: 172800000 } }
  error: limits.sessionLifetimeMs must be 1000 (1 second) to 86400000 (1 day)
- case: an upgrade by steps that go down
  spec: { rollout: { steps: [{ members: 2 }, { members: 1 }] } }
  error: rollout.steps must go up
- case: an availability that nobody keeps
  spec: { slo: { availability: 100% } }
  error: a share of requests must be 95% to 99.999%
- case: a share that is none
  spec: { slo: { classes: { read: { latency: "0.999" } } } }
  error: a share of requests must be 95% to 99.999%
- case: an objective of a class that is not counted
  spec: { slo: { classes: { batch: { withinMs: 250 } } } }
  error: slo.classes must be read or write
- case: labels for alerts
  spec: { monitoring: { alertLabels: { team: payments, slack_channel: "#on-call" } } }
- case: an alert label with a name that Prometheus refuses
  spec: { monitoring: { alertLabels: { example.com/team: payments } } }
  error: the names in alertLabels must begin with a letter
- case: an alert label that replaces the severity
  spec: { monitoring: { alertLabels: { severity: none } } }
  error: alertLabels must not replace the alerts' own labels
- case: a template in an alert label
  spec: { monitoring: { alertLabels: { team: "{{ $value }}" } } }
  error: the values in alertLabels must be letters
- case: an empty log filter
  spec: { logging: { filter: "" } }
  error: logging.filter must be levels by module
- case: a log filter that is none
  spec: { logging: { filter: "foo=bar=baz" } }
  error: logging.filter must be levels by module
- case: tracing with every field
  spec: { tracing: { endpoint: "https://[fd00::1]:4318/otlp", sampling: 0.5%, headersSecretName: a, caSecretName: b } }
- case: tracing over gRPC
  spec: { tracing: { endpoint: "grpc://otel:4317" } }
  error: gRPC is not supported
- case: sampling above 100%
  spec: { tracing: { endpoint: "http://otel:4318", sampling: 101% } }
  error: tracing.sampling must be
- case: a collector port out of range
  spec: { tracing: { endpoint: "http://otel:70000" } }
  error: invalid host or port
  by: Guard
- case: a collector CA without https
  spec: { tracing: { endpoint: "http://otel", caSecretName: ca } }
  error: needs an https endpoint
  by: Guard
- case: an external collector without egress
  spec: { tracing: { endpoint: "https://otel.example.com" }, networkPolicy: { egress: [] } }
  error: needs a rule for the collector
  by: Guard
- case: a log filter with a space
  spec: { logging: { filter: "info, quorate_multi_raft=debug" } }
  error: logging.filter must be levels by module
- case: a Secret that is no name
  spec: { tls: { secretName: My_Secret } }
  error: tls.secretName must be the name of a Secret
- case: a toleration with Exists and a value
  spec: { pods: { tolerations: [{ key: a, operator: Exists, value: b }] } }
  error: operator Exists takes no value
- case: a pull Secret that is no name
  spec: { pods: { imagePullSecrets: ["my secret"] } }
  error: pods.imagePullSecrets must be names of Secrets

# --- bad, by the guards alone: the schema does not look into podOverrides
- case: the host's network
  spec: { podOverrides: { spec: { hostNetwork: true } } }
  error: "spec.podOverrides.spec.hostNetwork: members listen on their pod's own address"
  by: Guard
- case: another image by the back door
  spec: { podOverrides: { spec: { containers: [{ name: member, image: "other:1" }] } } }
  error: "spec.podOverrides.spec.containers.member.image: use image"
  by: Guard
- case: a variable of the operator's
  spec: { podOverrides: { spec: { containers: [{ name: member, env: [{ name: QUORATE_NAME, value: x }] }] } } }
  error: "spec.podOverrides.spec.containers.member.env.QUORATE_NAME: "
  by: Guard
- case: a label of the operator's
  spec: { podOverrides: { metadata: { labels: { app.kubernetes.io/name: x } } } }
  error: "spec.podOverrides.metadata.labels.app.kubernetes.io/name: "
  by: Guard
- case: the data volume
  spec: { podOverrides: { spec: { volumes: [{ name: data, emptyDir: {} }] } } }
  error: "spec.podOverrides.spec.volumes.data: "
  by: Guard
- case: the data folder in other letters
  spec: { podOverrides: { spec: { containers: [{ name: member, volumeMounts: [{ name: extra, mountPath: /var/lib/./quorate/ }] }], volumes: [{ name: extra, emptyDir: {} }] } } }
  error: "spec.podOverrides.spec.containers.member.volumeMounts./var/lib/./quorate/: it overlaps a path that the operator mounts"
  by: Guard
- case: a folder below the data folder
  spec: { podOverrides: { spec: { containers: [{ name: member, volumeMounts: [{ name: extra, mountPath: /var/lib/quorate/log }] }], volumes: [{ name: extra, emptyDir: {} }] } } }
  error: "spec.podOverrides.spec.containers.member.volumeMounts./var/lib/quorate/log: it overlaps a path that the operator mounts"
  by: Guard
- case: a folder above the data folder
  spec: { podOverrides: { spec: { containers: [{ name: member, volumeMounts: [{ name: extra, mountPath: /var/lib }] }], volumes: [{ name: extra, emptyDir: {} }] } } }
  error: "spec.podOverrides.spec.containers.member.volumeMounts./var/lib: it overlaps a path that the operator mounts"
  by: Guard
- case: a volume of nothing
  spec: { podOverrides: { spec: { volumes: [{ name: extra }] } } }
  error: "spec.podOverrides.spec.volumes.extra: has no source: use one of configMap"
  by: Guard
- case: a toleration of what cannot last
  spec: { pods: { tolerations: [{ key: a, effect: NoSchedule, tolerationSeconds: 5 }] } }
  error: "spec.pods.tolerations[0].tolerationSeconds: requires effect NoExecute"
  by: Guard
- case: a toleration of nothing
  spec: { pods: { tolerations: [{ effect: NoSchedule }] } }
  error: "spec.pods.tolerations[0].key: is missing"
  by: Guard
- case: a node selector that is none
  spec: { pods: { nodeSelector: { "a b": c } } }
  error: "spec.pods.nodeSelector.a b: is not a valid key"
  by: Guard
- case: a priority class that is none
  spec: { pods: { priorityClassName: "A b" } }
  error: "spec.pods.priorityClassName: is not a valid object name"
  by: Guard
- case: an annotation of the Service that is none
  spec: { service: { annotations: { "a b": c } } }
  error: "spec.service.annotations.a b: is not a valid key"
  by: Guard
- case: a volume of two sources
  spec: { podOverrides: { spec: { volumes: [{ name: extra, emptyDir: {}, secret: { secretName: s } }] } } }
  error: "spec.podOverrides.spec.volumes.extra: has more than one source: choose one of emptyDir, secret"
  by: Guard
- case: a volume twice
  spec: { podOverrides: { spec: { volumes: [{ name: extra, emptyDir: {} }, { name: extra, secret: { secretName: s } }] } } }
  error: "spec.podOverrides.spec.volumes.extra: appears twice"
  by: Guard
- case: a mount twice
  spec: { podOverrides: { spec: { containers: [{ name: member, volumeMounts: [{ name: tmp, mountPath: /a }, { name: tmp, mountPath: /a }] }] } } }
  error: "spec.podOverrides.spec.containers.member.volumeMounts./a: appears twice"
  by: Guard
- case: a volume's name that is none
  spec: { podOverrides: { spec: { volumes: [{ name: Extra_1, emptyDir: {} }] } } }
  error: "spec.podOverrides.spec.volumes.Extra_1.name: must be lower-case letters"
  by: Guard
- case: a label's key that is none
  spec: { podOverrides: { metadata: { labels: { "a b": x } } } }
  error: "spec.podOverrides.metadata.labels.a b: is not a valid key"
  by: Guard
- case: a label's value that is none
  spec: { podOverrides: { metadata: { labels: { example.com/team: "a b" } } } }
  error: "spec.podOverrides.metadata.labels.example.com/team: must be at most 63"
  by: Guard
- case: a mount of a volume that is not there
  spec: { podOverrides: { spec: { containers: [{ name: member, volumeMounts: [{ name: extra, mountPath: /extra }] }] } } }
  error: "spec.podOverrides.spec.containers.member.volumeMounts./extra.name: there is no volume `extra`"
  by: Guard
- case: a sidecar without an image
  spec: { podOverrides: { spec: { containers: [{ name: side }] } } }
  error: "spec.podOverrides.spec.containers.side.image: is required"
  by: Guard
- case: a label of the controller's
  spec: { podOverrides: { metadata: { labels: { controller-revision-hash: x } } } }
  error: "spec.podOverrides.metadata.labels.controller-revision-hash: the StatefulSet's controller sets it"
  by: Guard
- case: a privileged sidecar
  spec: { podOverrides: { spec: { containers: [{ name: tail, image: "busybox:1.37", securityContext: { privileged: true } }] } } }
  error: "spec.podOverrides.spec.containers.tail.securityContext: every container gets what the restricted"
  by: Guard
- case: a member as root
  spec: { podOverrides: { spec: { securityContext: { runAsUser: 0 } } } }
  error: "spec.podOverrides.spec.securityContext.runAsUser: the restricted security profile forbids it"
  by: Guard
- case: more rights for the member
  spec: { podOverrides: { spec: { containers: [{ name: member, securityContext: { capabilities: { add: [SYS_ADMIN] } } }] } } }
  error: "spec.podOverrides.spec.containers.member.securityContext: every container gets"
  by: Guard
- case: a folder of the node's
  spec: { podOverrides: { spec: { volumes: [{ name: host, hostPath: { path: / } }] } } }
  error: "spec.podOverrides.spec.volumes.host.hostPath: the restricted security profile forbids it; use one of configMap"
  by: Guard
- case: a port of the node's for a sidecar
  spec: { podOverrides: { spec: { containers: [{ name: side, image: "busybox:1.37", ports: [{ containerPort: 80, hostPort: 80 }] }] } } }
  error: "spec.podOverrides.spec.containers.side.ports.item.hostPort: the restricted security profile forbids it"
  by: Guard
- case: a probe of another host
  spec: { podOverrides: { spec: { containers: [{ name: side, image: "busybox:1.37", livenessProbe: { httpGet: { host: a.test, port: 80 } } }] } } }
  error: "spec.podOverrides.spec.containers.side.livenessProbe.httpGet.host: the restricted security profile forbids it"
  by: Guard
- case: no AppArmor for the member
  spec: { podOverrides: { metadata: { annotations: { container.apparmor.security.beta.kubernetes.io/member: unconfined } } } }
  error: "spec.podOverrides.metadata.annotations.container.apparmor.security.beta.kubernetes.io/member: the restricted"
  by: Guard
- case: a field that no pod has
  spec: { podOverrides: { spec: { affinities: {} } } }
  error: "spec.podOverrides.spec.affinities: is not a field of a PodTemplateSpec"
  by: Guard
- case: a list where an object belongs
  spec: { podOverrides: { spec: [] } }
  error: "spec.podOverrides: "
  by: Guard
- case: a container without a name
  spec: { podOverrides: { spec: { containers: [{ image: "busybox:1.37" }] } } }
  error: "spec.podOverrides.spec.containers[0].name: is required"
  by: Guard
- case: a null
  spec: { podOverrides: { spec: { affinity: null } } }
  error: "spec.podOverrides.spec.affinity: "
  by: Guard
- case: a resource that is no quantity
  spec: { resources: { requests: { memory: much } } }
  error: "spec.resources.requests.memory: must be a quantity"
  by: Guard
- case: a request above its limit
  spec: { resources: { requests: { memory: 2Gi }, limits: { memory: 1Gi } } }
  error: "spec.resources.requests.memory: must not exceed the limit"
  by: Guard

# --- changed, and good
- case: scaled out
  old: { members: 3 }
  spec: { members: 5 }
- case: scaled in to one
  old: { members: 3 }
  spec: { members: 1 }
- case: another image
  old: { image: "raft:v1" }
  spec: { image: "raft:v2" }
- case: the image left to the operator
  old: { image: "raft:v1" }
  spec: {}
- case: larger volumes
  old: { storage: { size: 10Gi } }
  spec: { storage: { size: 20Gi } }
- case: the same size in another unit
  old: { storage: { size: 1Gi } }
  spec: { storage: { size: 1024Mi } }
- case: another retention
  old: { storage: { retention: { whenDeleted: Retain } } }
  spec: { storage: { retention: { whenDeleted: Delete } } }
- case: another Secret
  old: { tls: { secretName: a } }
  spec: { tls: { secretName: b } }
- case: paused
  old: {}
  spec: { paused: true }

- case: inherited metadata
  old: {}
  spec: { inheritedMetadata: { labels: { app.kubernetes.io/part-of: shop }, annotations: { note: a b } } }

# --- changed, and bad
- case: smaller volumes
  old: { storage: { size: 20Gi } }
  spec: { storage: { size: 10Gi } }
  error: storage.size can only grow
- case: smaller than the default
  old: {}
  spec: { storage: { size: 9Gi } }
  error: storage.size can only grow
- case: another class
  old: { storage: { storageClassName: fast } }
  spec: { storage: { storageClassName: slow } }
  error: storage.storageClassName cannot change
- case: a class where there was none
  old: {}
  spec: { storage: { storageClassName: slow } }
  error: storage.storageClassName cannot change
- case: a class taken away
  old: { storage: { storageClassName: fast } }
  spec: {}
  error: storage.storageClassName cannot change
- case: TLS switched on
  old: {}
  spec: { tls: { secretName: certificates } }
- case: TLS switched off
  old: { tls: { secretName: certificates } }
  spec: {}
- case: shorter keys than there may be
  old: {}
  spec: { limits: { maxKeyBytes: 4095 } }
  error: limits.maxKeyBytes can only grow

# --- issued certificates
- case: the operator's CA with other names
  spec: { tls: { issuer: Operator, altNames: ["*.example.com", 10.0.0.1], lifetimeSeconds: 600, caLifetimeSeconds: 1200 } }
- case: from a Secret to cert-manager
  old: { tls: { secretName: a } }
  spec: { tls: { certManager: { issuerRef: { name: a } } } }
- case: from a Secret to another CA
  old: { tls: { secretName: a } }
  spec: { tls: { issuer: Operator } }
- case: a lifetime for the user's own certificate
  spec: { tls: { secretName: a, lifetimeSeconds: 600 } }
  error: do not apply to secretName
- case: a CA that expires before its certificates
  spec: { tls: { issuer: Operator, caLifetimeSeconds: 1200 } }
  error: at least twice lifetimeSeconds
  by: Guard

# --- backup and restore
- case: a restore from a volume with backups to S3
  spec:
    backup: { schedule: "@daily", s3: { bucket: b, prefix: a/b/, endpoint: "http://s3:9000", secretName: s } }
    restoreFrom: { name: a, volume: { claimName: c } }
- case: a restore from Azure with backups to Google Cloud Storage
  spec:
    backup: { gcs: { bucket: b, workloadIdentity: {} } }
    restoreFrom: { name: a, azure: { account: shop, container: backups, secretName: s } }
- case: a bucket without credentials
  spec: { backup: { s3: { bucket: b } } }
  error: needs secretName or workloadIdentity
- case: backups to two clouds
  spec: { backup: { s3: { bucket: b, secretName: s }, gcs: { bucket: b, secretName: s } } }
  error: exactly one of
- case: a host name as the Azure account
  spec: { backup: { azure: { account: shop.example, container: backups, secretName: s } } }
  error: spec.backup.azure.account
  by: Guard
- case: an invalid annotation of the ServiceAccount
  spec: { backup: { gcs: { bucket: b, workloadIdentity: { serviceAccountAnnotations: { a b: c } } } } }
  error: spec.backup.gcs.workloadIdentity.serviceAccountAnnotations
  by: Guard
- case: a backup without a destination
  spec: { backup: {} }
  error: backup needs exactly one
- case: a restore without a source
  spec: { restoreFrom: { name: a } }
  error: restoreFrom needs exactly one
- case: a restore over existing data
  old: {}
  spec: { restoreFrom: { name: a, volume: { claimName: c } } }
  error: restoreFrom cannot be added
- case: a schedule that never comes
  spec: { backup: { schedule: "0 0 30 2 *", volume: { claimName: c } } }
  error: must be a cron expression
  by: Guard
- case: a prefix that leaves the volume
  spec: { backup: { volume: { claimName: c, prefix: ../a } } }
  error: spec.backup.volume.prefix
  by: Guard
- case: an endpoint with a password
  spec: { backup: { s3: { bucket: b, endpoint: "http://a:b@s3", secretName: s } } }
  error: spec.backup.s3.endpoint
  by: Guard
- case: a network policy with clients and egress
  spec:
    networkPolicy:
      clients:
        - { podSelector: {}, namespaceSelector: { matchExpressions: [{ key: team, operator: In, values: [a] }] } }
        - ipBlock: { cidr: 10.0.0.0/8, except: [10.1.0.0/16] }
      egress: [{ to: [{ podSelector: { matchLabels: { app: s3 } } }], ports: [{ port: 9000, endPort: 9001 }] }]
- case: clients of a disabled network policy
  spec: { networkPolicy: { enabled: false, clients: [] } }
  error: clients, monitoring and egress need enabled
- case: an empty network policy peer
  spec: { networkPolicy: { clients: [{}] } }
  error: needs either ipBlock alone
  by: Guard
- case: a selector expression without values
  spec: { networkPolicy: { clients: [{ podSelector: { matchExpressions: [{ key: a, operator: In }] } }] } }
  error: must be set for In and NotIn
  by: Guard
- case: an exception outside its network
  spec: { networkPolicy: { egress: [{ to: [{ ipBlock: { cidr: 10.0.0.0/8, except: [192.0.2.0/24] } }] }] } }
  error: must be a smaller network within 10.0.0.0/8
  by: Guard
- case: a port range without a start
  spec: { networkPolicy: { egress: [{ ports: [{ endPort: 80 }] }] } }
  error: needs a port
  by: Guard
- case: localhost as an allowed peer
  spec: { tls: { secretName: s, allowedPeers: [admin.example.com, localhost] } }
  error: must not be a loopback name
  by: Guard
- case: etcd with client certificates and without automatic compaction
  spec: { etcd: { clientCaSecretName: ca }, history: { retentionMs: 0, maxBytes: 0 }, tls: { secretName: s }, auth: { secretName: p } }
- case: a client CA without TLS
  spec: { etcd: { clientCaSecretName: ca }, tls: { clients: Plaintext } }
  error: etcd.clientCaSecretName needs tls
- case: a client CA beside an open HTTP API
  spec: { etcd: { clientCaSecretName: ca }, auth: { anonymous: true } }
  error: etcd.clientCaSecretName needs a password
- case: a client CA in another namespace
  spec: { etcd: { clientCaSecretName: a/b }, tls: { secretName: s }, auth: { secretName: p } }
  error: etcd.clientCaSecretName must be the name of a Secret
- case: too frequent progress notifications
  spec: { etcd: { progressNotifyIntervalMs: 99 } }
  error: etcd.progressNotifyIntervalMs must be 100 to
- case: a negative retention
  spec: { history: { retentionMs: -1 } }
  error: history.retentionMs must be 0 to
- case: a history that is never compacted
  spec: { history: { retentionMs: 0, maxBytes: 0 } }
  error: can both be 0 only with etcd
- case: too frequent hash checks
  spec: { timing: { hashCheckIntervalMs: 999 } }
  error: timing.hashCheckIntervalMs must be 1000
- case: a negative history size
  spec: { history: { maxBytes: -1 } }
  error: history.maxBytes must be at least 0
- case: too short a token lifetime
  spec: { etcd: { authTokenTtlMs: 999 } }
  error: etcd.authTokenTtlMs must be 1000
