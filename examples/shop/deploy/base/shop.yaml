apiVersion: quorate.dev/v1alpha1
kind: WebApp
metadata: { name: shop }
spec:
  command: [python3, -m, gunicorn]
  port: 8080
  replicas: 2
  readinessProbe: { httpGet: { path: /readyz } }
  autoscaling: { minReplicas: 2, maxReplicas: 4, targetCPUUtilization: 70 }
  monitoring: { scrapeInterval: 10s }
  security: { networkPolicy: strict }
  slo: { availability: 99.9% }
  uses:
    - { kind: Cache, name: sessions }
    - { kind: KvStore, name: orders }
    - { kind: CommitLog, name: events, access: { write: [orders] } }
    - { kind: StreamProcessor, name: totals }
    - { kind: JobQueue, name: invoices }
    - { kind: RateLimiter, name: limits }
