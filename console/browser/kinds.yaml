# One small resource of each kind for kinds.test.js. Those that the test calls directly have a known password.
apiVersion: v1
kind: Secret
metadata: { name: password }
stringData: { password: shared-password-1 }
---
apiVersion: v1
kind: Secret
metadata: { name: database }
stringData: { login: database-login-3 }
---
apiVersion: quorate.dev/v1alpha1
kind: RaftCluster
metadata: { name: demo }
spec: { members: 1 }
---
apiVersion: quorate.dev/v1alpha1
kind: KvStore
metadata: { name: demo }
spec: { replicas: 3 }
---
apiVersion: quorate.dev/v1alpha1
kind: Cache
metadata: { name: demo }
spec: { mode: Cluster, shards: 2, replicas: 1, memory: 64Mi, auth: { secretName: password } }
---
apiVersion: quorate.dev/v1alpha1
kind: CommitLog
metadata: { name: demo }
spec: { brokers: 1 }
---
apiVersion: quorate.dev/v1alpha1
kind: GeoStore
metadata: { name: demo }
spec: { replicas: 1, regions: [{ name: eu }, { name: us }], auth: { secretName: password } }
---
apiVersion: quorate.dev/v1alpha1
kind: JobQueue
metadata: { name: demo }
spec:
  replicas: 1
  tenants: [{ name: shop, secrets: [database] }, { name: reports, weight: 2 }]
  workerPools: [{ name: worker, tenant: shop, minReplicas: 1, capacity: { cpu: "2", memory: 1Gi } }]
---
apiVersion: quorate.dev/v1alpha1
kind: RateLimiter
metadata: { name: demo }
spec:
  rules:
    - { name: per-user, by: [user], limit: 2, unit: Hour }
    - { name: search, when: [{ key: path, prefix: /search }], limit: 50, mode: Shadow }
  backpressure: { services: [{ name: shop }] }
---
apiVersion: quorate.dev/v1alpha1
kind: StreamProcessor
metadata: { name: demo }
spec:
  replicas: 1
  sql: |
    CREATE TABLE clicks (page INT, clicked_at TIMESTAMP(3), WATERMARK FOR clicked_at AS clicked_at - INTERVAL '1' SECOND)
      WITH ('connector' = 'datagen', 'rows-per-second' = '20');
    CREATE TABLE counts (clicks BIGINT) WITH ('connector' = 'blackhole');
    INSERT INTO counts
    SELECT COUNT(*) FROM TABLE(TUMBLE(TABLE clicks, DESCRIPTOR(clicked_at), INTERVAL '1' SECOND))
    GROUP BY window_start, window_end;
---
apiVersion: quorate.dev/v1alpha1
kind: WebApp
metadata: { name: demo }
spec:
  replicas: 1
  command: [sh, -c, "exec python3 -m http.server --bind $HOST $PORT"]
  env: [{ name: GREETING, value: first-greeting }]
  uses: [{ kind: Cache, name: sessions, prefix: SESSIONS_ }]
