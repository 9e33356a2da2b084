# A production JobQueue for two tenants that distrust each other.
# docs/kinds/job-queue/overview.md explains the choices. Replace the image, the storage class,
# the bucket, the label, the clients and the sizes. Create this Secret first:
#   s3-credentials, with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
apiVersion: quorate.dev/v1alpha1
kind: JobQueue
metadata:
  name: batch
  labels: { team: shop }
spec:
  replicas: 3
  tenants:
    - { name: etl, quota: { cpu: "16" } }
    - { name: reports, quota: { cpu: "8" } }
  workerPools:
    - name: etl
      tenant: etl
      minReplicas: 1
      maxReplicas: 4
      capacity: { cpu: "4", memory: 8Gi }
      resources: { requests: { cpu: "4", memory: 8Gi }, limits: { memory: 9Gi } }
    - name: reports
      tenant: reports
      minReplicas: 1
      maxReplicas: 2
      capacity: { cpu: "4", memory: 8Gi }
      resources: { requests: { cpu: "4", memory: 8Gi }, limits: { memory: 9Gi } }
  files:
    s3: { bucket: my-job-files, region: eu-central-1, secretName: s3-credentials }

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
    egress: [{ ports: [{ port: 443 }] }] # S3; add what the jobs connect to

  backup:
    schedule: "0 3 * * *"
    keep: 7
    s3: { bucket: my-backups, prefix: batch, region: eu-central-1, secretName: s3-credentials }
  logging: { format: Json }
  slo: { availability: 99.9%, latency: 99%, withinMs: 100 }
  rollout:
    steps: [{ members: 1, analyseSeconds: 300 }]
