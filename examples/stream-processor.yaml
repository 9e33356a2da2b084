# A SQL job that sums orders per customer and minute, exactly once, and the CommitLog with its topics.
#
#   quorate example streamprocessor | quorate up -f -       on this machine
#   quorate example streamprocessor | kubectl apply -f -    on Kubernetes, with the operator running
#
# Commented-out fields show the defaults. Quorate's documentation describes every field in docs/reference/streamprocessor.md.
apiVersion: quorate.dev/v1alpha1
kind: CommitLog
metadata:
  name: events
  namespace: default
spec:
  brokers: 1
---
apiVersion: quorate.dev/v1alpha1
kind: StreamProcessor
metadata:
  name: demo
  namespace: default
spec:
  replicas: 3

  # The brokers and the schema registry of tables that name none. `kafka` has TLS and SASL for other brokers.
  commitLog:
    name: events

  # A minute's totals appear once an order from at least 5 seconds after its end has arrived.
  sql: |
    CREATE TABLE orders (
      customer STRING,
      amount DECIMAL(10, 2),
      ordered_at TIMESTAMP(3),
      WATERMARK FOR ordered_at AS ordered_at - INTERVAL '5' SECOND
    ) WITH (
      'connector' = 'kafka',
      'topic' = 'orders',
      'format' = 'json',
      'scan.startup.mode' = 'earliest-offset',
      -- An empty partition would otherwise hold back the watermark.
      'scan.watermark.idle-timeout' = '5s'
    );

    CREATE TABLE totals (
      customer STRING,
      window_start TIMESTAMP(3),
      orders BIGINT,
      total DECIMAL(38, 2)
    ) WITH ('connector' = 'kafka', 'topic' = 'totals', 'format' = 'json');

    INSERT INTO totals
    SELECT customer, window_start, COUNT(*), SUM(amount)
    FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ordered_at), INTERVAL '1' MINUTE))
    GROUP BY customer, window_start, window_end;

  # `AtLeastOnce` publishes output without waiting for a checkpoint.
  #guarantee: ExactlyOnce

  # The members replicate checkpoints on their own volumes, unless `s3` or `volume` names a shared location.
  #checkpoints:
  #  intervalMs: 1000

  #standbyCopies: 0

  # An undecodable record pauses the job. With `deadLetter: {topic: NAME}` it goes there instead, as do late rows.
  # Without that topic, late rows go to `default.demo.late`, unless you set `lateRows: Drop`.

  # How far output may trail its input before that counts against the freshness objective.
  #freshnessObjectiveMs: 60000

  # The image (`image: registry.example.com/quorate:0.7.0`) defaults to the operator's, or on this machine to the
  # `quorate-stream-processor` next to `quorate`.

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

  # Without `stateCacheBytes`, the block cache follows the memory request.
  #limits:
  #  maxConnections: 1024
  #  stateBufferBytes: 16777216

  # Clients use TLS and the generated password in the Secret demo-stp-auth. `quorate connect` supplies both.
  # The opt-outs are `auth: {anonymous: true}` and `tls: {clients: Plaintext}`.
  #auth: {}
  #tls:
  #  clients: Tls
  # With `backup: {schedule: "@daily", volume: {claimName: NAME}}` it takes savepoints: see docs/operate/backup.md.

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
