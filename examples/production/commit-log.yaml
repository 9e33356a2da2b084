# A production replacement for Kafka.
# docs/kinds/commit-log/overview.md explains the choices. Replace the image, the storage class,
# the bucket, the label, the clients and the sizes. Create these Secrets first:
#   events-users, with a password under each of the keys admin and analyst
#   s3-credentials, with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
apiVersion: quorate.dev/v1alpha1
kind: CommitLog
metadata:
  name: events
  labels: { team: shop }
spec:
  brokers: 3
  topics: { autoCreate: false }
  declaredTopics:
    - { name: orders, partitions: 12, replicationFactor: 3, configs: { retention.ms: "604800000" } }
    - { name: totals, partitions: 12 }
    - { name: dead-letters, partitions: 1 }
  users:
    - name: analyst
      acls:
        - { resource: Topic, name: totals, operations: [Read] }
        - { resource: Group, name: reports, operations: [Read] }

  image: registry.example.com/quorate:0.7.0
  inheritedMetadata: { labels: { team: shop } } # on every generated object
  resources:
    requests: { cpu: "1", memory: 4Gi }
    limits: { memory: 5Gi }
  storage: { size: 200Gi, storageClassName: encrypted-ssd }
  pods: { spread: Required } # one node per member

  auth: { usersSecretName: events-users, superUsers: ["User:admin"] }
  networkPolicy:
    clients:
      - podSelector: { matchLabels: { app: shop } }
      - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
    egress: [{ ports: [{ port: 443 }] }] # S3; narrow it with `to`

  backup:
    schedule: "@hourly"
    keep: 48
    s3: { bucket: my-backups, prefix: events, region: eu-central-1, secretName: s3-credentials }
  logging: { format: Json }
  slo: { availability: 99.9%, latency: 99%, withinMs: 100 }
  rollout:
    steps: [{ members: 1, analyseSeconds: 300 }]
