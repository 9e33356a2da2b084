# Every kind with TLS and authentication. The password needs quoting in shells, URLs and curlrc.
apiVersion: v1
kind: Secret
metadata: { name: passwords }
stringData:
  password: hunter2'"\$@/#
---
apiVersion: v1
kind: Secret
metadata: { name: users }
stringData:
  admin: hunter2 '"\$@/#
---
apiVersion: v1
kind: Secret
metadata: { name: acl }
stringData:
  users.acl: user shop on >hunter2-shop ~* &* +@all
---
apiVersion: quorate.dev/v1alpha1
kind: Cache
metadata: { name: demo }
spec:
  mode: Cluster
  shards: 2
  replicas: 1
  tls: { issuer: Operator }
  auth: { secretName: passwords }
  acl: { secretName: acl }
---
apiVersion: quorate.dev/v1alpha1
kind: CommitLog
metadata: { name: demo }
spec:
  brokers: 3
  topics: { partitions: 3 }
  tls: { issuer: Operator }
  auth: { usersSecretName: users, superUsers: ["User:admin"] }
---
apiVersion: quorate.dev/v1alpha1
kind: RaftCluster
metadata: { name: demo }
spec:
  members: 1
  tls: { issuer: Operator }
  auth: { secretName: passwords }
---
apiVersion: quorate.dev/v1alpha1
kind: RateLimiter
metadata: { name: demo }
spec:
  tls: { issuer: Operator }
  auth: { secretName: passwords }
---
apiVersion: quorate.dev/v1alpha1
kind: GeoStore
metadata: { name: demo }
spec:
  regions: [{ name: eu, replicationFactor: 1 }]
  tls: { issuer: Operator }
  auth: { secretName: passwords }
---
apiVersion: quorate.dev/v1alpha1
kind: JobQueue
metadata: { name: demo }
spec:
  replicas: 1
  tls: { issuer: Operator }
---
apiVersion: quorate.dev/v1alpha1
kind: KvStore
metadata: { name: demo }
spec:
  replicas: 1
  replicationFactor: 1
  tls: { issuer: Operator }
  auth: { secretName: passwords }
---
apiVersion: quorate.dev/v1alpha1
kind: StreamProcessor
metadata: { name: demo }
spec:
  replicas: 1
  tls: { issuer: Operator }
  auth: { secretName: passwords }
