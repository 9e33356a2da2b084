# Topics of records, on brokers that speak Kafka's protocol: kcat, librdkafka and kafka-python use them unchanged.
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
  # What is acknowledged is on the disk of this one broker. With `brokers: 3`, now or later, it is on three, and any of them may be lost.
  brokers: 1

  # Topic defaults; the retention is a week. `autoCreate: false` stops clients from creating a topic by using it.
  #topics:
  #  partitions: 4
  #  retentionMs: 604800000

  # The image (`image: registry.example.com/commit-log:0.1.0`) is the operator's own, or on this machine the
  # `quorate-commit-log` beside `quorate`, unless you name one.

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

  # With `tls: {secretName: NAME}` clients speak TLS, and brokers to each other.

  #service:
  #  type: ClusterIP

  #monitoring:
  #  scrapeAnnotations: true

  # How many requests are to be served, and how many of them in time: docs/objectives.md.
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

  # With `rollout: {steps: [{members: 1, analyseSeconds: 300}]}` one member is analysed before others are upgraded, and what does
  # not do is taken back: docs/rollouts.md.

  # While true the operator changes nothing, and goes on reporting.
  #paused: false
