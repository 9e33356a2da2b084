# The JobQueue of the nightly example: see docs/kinds/job-queue/nightly.md.
apiVersion: v1
kind: Secret
metadata:
  name: pseudonyms
stringData:
  salt: replace-me
---
apiVersion: quorate.dev/v1alpha1
kind: JobQueue
metadata:
  name: demo
spec:
  tenants:
    - { name: default, secrets: [pseudonyms], volumes: [orders] }
  # Secrets and volumes are mounted only in a pool that is dedicated to their tenant.
  workerPools:
    - { name: worker, tenant: default, minReplicas: 3, capacity: { cpu: 200m, memory: 256Mi } }
  webhooks:
    - { name: alerts, url: "http://localhost:8099/alerts" }
  pricing:
    currency: EUR
    perHour: { cpu: "0.04", memory: "0.005" }
