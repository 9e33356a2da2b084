# A production replacement for etcd.
# docs/kinds/raft-cluster/overview.md explains the choices. Replace the image, the storage class,
# the bucket, the label, the clients and the sizes. Create this Secret first:
#   s3-credentials, with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
apiVersion: quorate.dev/v1alpha1
kind: RaftCluster
metadata:
  name: config
  labels: { team: shop }
spec:
  members: 3
  etcd: {}

  image: registry.example.com/quorate:0.7.0
  inheritedMetadata: { labels: { team: shop } } # on every generated object
  resources:
    requests: { cpu: "1", memory: 1Gi }
    limits: { memory: 1280Mi }
  storage: { size: 20Gi, storageClassName: encrypted-ssd }
  pods: { spread: Required } # one node per member

  networkPolicy:
    clients:
      - podSelector: { matchLabels: { app: shop } }
      - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
    egress: [{ ports: [{ port: 443 }] }] # S3; narrow it with `to`

  backup:
    schedule: "@hourly"
    keep: 48
    s3: { bucket: my-backups, prefix: config, region: eu-central-1, secretName: s3-credentials }
  logging: { format: Json }
  slo: { availability: 99.9%, latency: 99%, withinMs: 100 }
  rollout:
    steps: [{ members: 1, analyseSeconds: 300 }]
