# A production StreamProcessor on the CommitLog of commit-log.yaml.
# docs/kinds/stream-processor/overview.md explains the choices. Replace the image, the storage class,
# the bucket, the label, the clients and the sizes. Create this Secret first:
#   s3-credentials, with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
apiVersion: quorate.dev/v1alpha1
kind: StreamProcessor
metadata:
  name: totals
  labels: { team: shop }
spec:
  replicas: 3
  standbyCopies: 1
  commitLog: { name: events }
  deadLetter: { topic: dead-letters }
  sql: |
    CREATE TABLE orders (
      customer STRING,
      amount DECIMAL(10, 2),
      ordered_at TIMESTAMP(3),
      WATERMARK FOR ordered_at AS ordered_at - INTERVAL '5' SECOND
    ) WITH (
      'connector' = 'kafka', 'topic' = 'orders', 'format' = 'json',
      'scan.watermark.idle-timeout' = '1 min', 'scan.watermark.max-future' = '1 h'
    );

    CREATE TABLE totals (customer STRING, window_start TIMESTAMP(3), total DECIMAL(38, 2))
    WITH ('connector' = 'kafka', 'topic' = 'totals', 'format' = 'json');

    INSERT INTO totals
    SELECT customer, window_start, SUM(amount)
    FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ordered_at), INTERVAL '1' MINUTE))
    GROUP BY customer, window_start, window_end;

  image: registry.example.com/quorate:0.7.0
  inheritedMetadata: { labels: { team: shop } } # on every generated object
  resources:
    requests: { cpu: "1", memory: 1Gi }
    limits: { memory: 1280Mi }
  storage: { size: 50Gi, storageClassName: encrypted-ssd }
  pods: { spread: Required } # one node per member

  networkPolicy:
    clients:
      - podSelector: { matchLabels: { app: shop } }
      - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
    egress: [{ ports: [{ port: 443 }] }] # S3; narrow it with `to`

  backup:
    schedule: "@hourly"
    keep: 48
    s3: { bucket: my-backups, prefix: totals, region: eu-central-1, secretName: s3-credentials }
  logging: { format: Json }
  slo: { availability: 99.9%, latency: 99%, withinMs: 100 }
  rollout:
    steps: [{ members: 1, analyseSeconds: 300 }]
