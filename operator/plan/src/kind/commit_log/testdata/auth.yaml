apiVersion: quorate.dev/v1alpha1
kind: CommitLog
metadata: { name: orders, namespace: shop }
spec:
  tls: { secretName: certificates }
  auth: { usersSecretName: users, clientCaSecretName: client-ca, superUsers: ["User:admin", "User:CN=admin"] }
