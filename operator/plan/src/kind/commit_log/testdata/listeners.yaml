apiVersion: quorate.dev/v1alpha1
kind: CommitLog
metadata: { name: orders, namespace: shop }
spec:
  brokers: 3
  auth: { usersSecretName: users, superUsers: ["User:admin"] }
  listeners:
    external:
      type: LoadBalancer
      annotations: { external-dns.alpha.kubernetes.io/hostname: "{member}.example.com" }
status:
  externalListener:
    addresses: [{ broker: 0, host: 192.0.2.1, port: 9094 }]
