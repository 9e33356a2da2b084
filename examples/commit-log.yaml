# A partitioned log that speaks the Kafka protocol: kcat, librdkafka and kafka-python use it unchanged.
#
#   quorate example commitlog | quorate up -f -       on this machine
#   quorate example commitlog | kubectl apply -f -    on Kubernetes, with the operator running
#
# Commented-out fields show the defaults. Quorate's documentation describes every field in docs/reference/commitlog.md.
apiVersion: quorate.dev/v1alpha1
kind: CommitLog
metadata:
  name: demo
  namespace: default
spec:
  # One broker keeps a single copy. With `brokers: 3`, now or later, records have three replicas and any broker may be lost.
  brokers: 1

  # Topic defaults; the retention is a week. `autoCreate: false` stops clients from creating a topic by using it.
  #topics:
  #  partitions: 4
  #  retentionMs: 604800000

  # With `declaredTopics: [{name: orders, partitions: 12}]` the brokers create a topic and keep it so. `users` does the same for
  # ACLs and quotas: see docs/kinds/commit-log/declarations.md.

  # The image (`image: registry.example.com/quorate:0.7.0`) defaults to the operator's, or on this machine to the
  # `quorate-commit-log` next to `quorate`.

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
  #  partitionsPerBroker: 1000
  #  maxClients: 10000
  #  maxRequestBytes: 16777216
  #  maxFetchBytes: 16777216

  # Clients use TLS and a generated login in the Secret demo-clg-auth. `quorate connect` supplies both.
  # The opt-outs are `auth: {anonymous: true}` and `tls: {clients: Plaintext}`.
  #auth:
  #  allowEveryoneIfNoAclFound: false
  #tls:
  #  clients: Tls
  # With `listeners: {external: {type: LoadBalancer}}` clients outside Kubernetes can connect.

  # With `backup: {schedule: "@hourly", volume: {claimName: NAME}}` it is backed up: see docs/operate/backup.md.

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
