apiVersion: quorate.dev/v1alpha1
kind: RaftCluster
metadata:
  name: demo
  namespace: default
  uid: 11111111-2222-3333-4444-555555555555
spec:
  tls: { issuer: Operator }
  backup:
    schedule: "@daily"
    s3: { bucket: backups, secretName: s3 }
  restoreFrom:
    name: demo-20260101-000000-0a1b2c3d
    volume: { claimName: old-backups }
