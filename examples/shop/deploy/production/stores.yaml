# What the chart's guardrails require.
apiVersion: quorate.dev/v1alpha1
kind: Cache
metadata: { name: sessions }
spec:
  image: registry.example.com/quorate:1.0
  mode: Cluster
---
apiVersion: quorate.dev/v1alpha1
kind: KvStore
metadata: { name: orders }
spec:
  image: registry.example.com/quorate:1.0
  backup: { schedule: "@daily", volume: { claimName: backups, prefix: orders } }
---
apiVersion: quorate.dev/v1alpha1
kind: CommitLog
metadata: { name: events }
spec:
  image: registry.example.com/quorate:1.0
  backup: { schedule: "@daily", volume: { claimName: backups, prefix: events } }
  brokers: 3
---
apiVersion: quorate.dev/v1alpha1
kind: StreamProcessor
metadata: { name: totals }
spec:
  image: registry.example.com/quorate:1.0
  backup: { schedule: "@daily", volume: { claimName: backups, prefix: totals } }
  replicas: 3
---
apiVersion: quorate.dev/v1alpha1
kind: JobQueue
metadata: { name: invoices }
spec:
  image: registry.example.com/quorate:1.0
  backup: { schedule: "@daily", volume: { claimName: backups, prefix: invoices } }
  replicas: 3
---
apiVersion: quorate.dev/v1alpha1
kind: RateLimiter
metadata: { name: limits }
spec:
  image: registry.example.com/quorate:1.0
  mode: Cluster
  replicas: 3
