# Certificates.
apiVersion: quorate.dev/v1alpha1
kind: RaftCluster
metadata:
  name: demo
  namespace: default
  uid: 11111111-2222-3333-4444-555555555555
spec:
  auth: { secretName: password }
  members: 3
  tls:
    secretName: demo-certificates
  etcd: { clientCaSecretName: client-ca }
  history: { retentionMs: 600000 }
