# The shop's stores, sized for a laptop and for staging.
apiVersion: quorate.dev/v1alpha1
kind: Cache
metadata: { name: sessions }
spec:
  memory: 64Mi
---
apiVersion: quorate.dev/v1alpha1
kind: KvStore
metadata: { name: orders }
spec:
  replicas: 3
---
apiVersion: quorate.dev/v1alpha1
kind: CommitLog
metadata: { name: events }
spec:
  brokers: 1
  declaredTopics:
    - { name: orders, partitions: 4 }
    - { name: totals, partitions: 4, configs: { cleanup.policy: compact } }
---
apiVersion: quorate.dev/v1alpha1
kind: StreamProcessor
metadata: { name: totals }
spec:
  replicas: 1
  commitLog: { name: events }
  sql: |
    CREATE TABLE orders (customer STRING, cents BIGINT)
    WITH ('connector' = 'kafka', 'topic' = 'orders', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset');
    CREATE TABLE totals (customer STRING, total BIGINT, PRIMARY KEY (customer) NOT ENFORCED)
    WITH ('connector' = 'upsert-kafka', 'topic' = 'totals', 'key.format' = 'raw', 'value.format' = 'json');
    INSERT INTO totals SELECT customer, SUM(cents) AS total FROM orders GROUP BY customer;
---
apiVersion: quorate.dev/v1alpha1
kind: JobQueue
metadata: { name: invoices }
spec:
  replicas: 1
  workerPools:
    - { name: worker, minReplicas: 1, capacity: { cpu: 200m, memory: 256Mi } }
---
apiVersion: quorate.dev/v1alpha1
kind: RateLimiter
metadata: { name: limits }
spec:
  rules:
    - { name: orders, by: [customer], limit: 5, unit: Minute }
