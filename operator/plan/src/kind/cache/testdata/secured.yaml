# With certificates, a password and a full node's worth of memory.
apiVersion: quorate.dev/v1alpha1
kind: Cache
metadata:
  name: demo
  namespace: default
spec:
  shards: 3
  sharding: Client
  memory: 4Gi
  eviction: Lru
  tls: { secretName: certificates }
  auth: { secretName: password }
