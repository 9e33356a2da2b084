apiVersion: v1
kind: Secret
metadata: { name: users, namespace: default }
stringData:
  users.acl: |
    user admin on >secret ~* &* +@all
    user reader on >first ~public:* +@read
---
apiVersion: quorate.dev/v1alpha1
kind: Cache
metadata: { name: demo, namespace: default }
spec:
  mode: Cluster
  shards: 2
  replicas: 1
  replication: { acknowledge: Replica }
  memory: 96Mi
  persistence: { enabled: false }
  eviction: Lru
  auth: { anonymous: true }
  acl: { secretName: users }
  notifyKeyspaceEvents: Ex
  tier: { size: 256Mi }
  origins:
    - { prefix: "item:", url: "http://127.0.78.9:8080/items/", writeThrough: true }
