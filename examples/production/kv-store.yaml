# A production replacement for DynamoDB.
# docs/kinds/kv-store/overview.md explains the choices. Replace the image, the storage class,
# the bucket, the label, the clients and the sizes. Create this Secret first:
#   s3-credentials, with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
apiVersion: quorate.dev/v1alpha1
kind: KvStore
metadata:
  name: orders
  labels: { team: shop }
spec:
  replicas: 6 # two in each of three zones
  replicationFactor: 3
  tables: [{ name: default, writes: Strong }]
  dynamodb:
    strictValidation: true
    encryptedVolumes: true # only if the storage class encrypts

  image: registry.example.com/quorate:0.7.0
  inheritedMetadata: { labels: { team: shop } } # on every generated object
  resources:
    requests: { cpu: "2", memory: 2Gi }
    limits: { memory: 2560Mi }
  storage: { size: 100Gi, storageClassName: encrypted-ssd }
  pods: { spread: Required } # one node per member

  networkPolicy:
    clients:
      - podSelector: { matchLabels: { app: shop } }
      - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
    egress: [{ ports: [{ port: 443 }] }] # S3; narrow it with `to`

  backup:
    schedule: "0 3 * * *"
    keep: 7
    s3: { bucket: my-backups, prefix: orders, region: eu-central-1, secretName: s3-credentials }
  logging: { format: Json }
  slo: { availability: 99.9%, latency: 99%, withinMs: 100 }
  rollout:
    steps: [{ members: 1, analyseSeconds: 300 }]
