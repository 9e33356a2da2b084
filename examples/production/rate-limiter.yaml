# A production RateLimiter whose members share their limits.
# docs/kinds/rate-limiter/overview.md explains the choices. Replace the image, the storage class,
# the label, the clients and the sizes.
apiVersion: quorate.dev/v1alpha1
kind: RateLimiter
metadata:
  name: limits
  labels: { team: shop }
spec:
  mode: Cluster
  replicas: 3
  rules:
    - { name: tenant, by: [tenant], limit: 6000, unit: Minute, sharing: Lease, onPartition: Local }
    - name: login
      when: [{ key: path, prefix: /login }]
      by: [remote_address]
      limit: 5
      unit: Minute
      algorithm: SlidingLog
      sharing: Owner
      onPartition: Deny

  image: registry.example.com/quorate:0.7.0
  inheritedMetadata: { labels: { team: shop } } # on every generated object
  resources:
    requests: { cpu: "1" } # the operator derives the memory
    limits: { memory: 512Mi }
  storage: { storageClassName: encrypted-ssd }
  pods: { spread: Required } # one node per member

  networkPolicy:
    clients:
      - podSelector: { matchLabels: { app: shop } }
      - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
    egress: [] # only DNS and the other members

  logging: { format: Json }
  slo: { availability: 99.9%, latency: 99%, withinMs: 100 }
  rollout:
    steps: [{ members: 1, analyseSeconds: 300 }]
