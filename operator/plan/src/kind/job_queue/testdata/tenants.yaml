apiVersion: quorate.dev/v1alpha1
kind: JobQueue
metadata:
  name: batch
  namespace: default
spec:
  allowedHosts: [jobs.example.com]
  allowedOrigins: ["https://panel.example.com"]
  tls: { secretName: certificates }
  networkPolicy: { clients: [], egress: [] }
  webhooks:
    - { name: alerts, url: "http://receiver.monitoring.svc:8080/jobs" }
    - { name: chat, urlSecret: chat, tenants: [ml] }
  pricing: { currency: EUR, perHour: { cpu: "0.04" } }
  files: { s3: { bucket: jobs, endpoint: "https://192.0.2.1:9000", secretName: s3 } }
  tenants:
    - { name: ml, weight: 3, namespace: ml, quota: { gpu: 4 }, secrets: [registry], volumes: [datasets] }
  workerPools:
    - name: gpu
      minReplicas: 0
      maxReplicas: 4
      capacity: { cpu: 8, gpu: 2 }
      resources: { requests: { cpu: 8 }, limits: { nvidia.com/gpu: 2 } }
      tenant: ml
