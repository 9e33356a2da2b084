apiVersion: quorate.dev/v1alpha1
kind: CommitLog
metadata: { name: orders, namespace: shop, generation: 3 }
spec:
  image: registry.example.com/commit-log:1.2.3
  version: 1.2.3
  topics: { partitions: 16, retentionMs: 86400000 }
  storage: { size: 1Ti, storageClassName: fast, retention: { whenDeleted: Delete } }
  limits: { maxRequestBytes: 1048576 }
  tls: { secretName: certificates }
