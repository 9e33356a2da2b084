apiVersion: quorate.dev/v1alpha1
kind: KvStore
metadata:
  name: demo
  namespace: default
  uid: 11111111-2222-3333-4444-555555555555
spec:
  replicas: 7
  replicationFactor: 5
  tables: [{ name: settings }, { name: locks, writes: Strong }]
  ranges: { splitBytes: 65536, mergeBytes: 0 }
  tls: { issuer: Operator }
  auth: { secretName: keys }
  backup:
    schedule: "@daily"
    s3: { bucket: backups, secretName: s3 }
