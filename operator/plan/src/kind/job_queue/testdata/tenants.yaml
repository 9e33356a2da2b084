apiVersion: quorate.dev/v1alpha1
kind: JobQueue
metadata:
  name: batch
  namespace: default
spec:
  allowedHosts: [jobs.example.com]
  allowedOrigins: ["https://panel.example.com"]
  tls: { secretName: certificates }
  tenants:
    - { name: ml, weight: 3, namespace: ml, quota: { gpu: 4 } }
  workerPools:
    - name: gpu
      minReplicas: 0
      maxReplicas: 4
      capacity: { cpu: 8, gpu: 2 }
      resources: { requests: { cpu: 8 }, limits: { nvidia.com/gpu: 2 } }
      tenant: ml
