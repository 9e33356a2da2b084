# A production Cache for sessions, queues and locks.
# docs/kinds/cache/overview.md explains the choices. Replace the image, the storage class,
# the bucket, the label, the clients and the sizes. Create this Secret first:
#   s3-credentials, with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
apiVersion: quorate.dev/v1alpha1
kind: Cache
metadata:
  name: sessions
  labels: { team: shop }
spec:
  mode: Replicated # a primary and two replicas
  memory: 2Gi
  persistence: { appendFsync: Always }

  image: registry.example.com/quorate:0.7.0
  inheritedMetadata: { labels: { team: shop } } # on every generated object
  resources:
    requests: { cpu: "1" } # the operator derives the memory
    limits: { memory: 3Gi }
  storage: { storageClassName: encrypted-ssd } # the operator derives the size
  pods: { spread: Required } # one node per member

  networkPolicy:
    clients:
      - podSelector: { matchLabels: { app: shop } }
      - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
    egress: [{ ports: [{ port: 443 }] }] # S3; narrow it with `to`

  backup:
    schedule: "0 3 * * *"
    keep: 7
    s3: { bucket: my-backups, prefix: sessions, region: eu-central-1, secretName: s3-credentials }
  logging: { format: Json }
  slo: { availability: 99.9%, latency: 99%, withinMs: 100 }
  rollout:
    steps: [{ members: 1, analyseSeconds: 300 }]
