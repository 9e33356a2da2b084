# Keeps the revenue of a PostgreSQL database by country and day, with subtotals: see docs/guides/change-data-capture.md.
apiVersion: v1
kind: Secret
metadata:
  name: changes-users
stringData:
  admin: replace-me
  debezium: replace-me-too
---
apiVersion: quorate.dev/v1alpha1
kind: CommitLog
metadata:
  name: changes
spec:
  brokers: 3
  auth:
    usersSecretName: changes-users
    superUsers: ["User:admin"]
  declaredTopics:
    # One partition keeps a TRUNCATE in order with the rows. Without a retention limit, a new job can read the whole table.
    - { name: shop.public.customers, partitions: 1, configs: { retention.ms: "-1" } }
    - { name: shop.public.orders, partitions: 1, configs: { retention.ms: "-1" } }
    - { name: revenue, partitions: 4, configs: { cleanup.policy: compact } }
  users:
    - name: debezium
      acls:
        - { resource: Topic, name: "shop.*", operations: [Write] }
---
apiVersion: quorate.dev/v1alpha1
kind: StreamProcessor
metadata:
  name: revenue
spec:
  replicas: 3
  commitLog:
    name: changes
  sql: |
    -- With a primary key, an event that Debezium sends twice counts once.
    CREATE TABLE customers (
      id BIGINT PRIMARY KEY NOT ENFORCED,
      country STRING NOT NULL
    ) WITH ('connector' = 'kafka', 'topic' = 'shop.public.customers', 'format' = 'debezium-json');

    CREATE TABLE orders (
      id BIGINT PRIMARY KEY NOT ENFORCED,
      customer_id BIGINT NOT NULL,
      amount DECIMAL(10, 2) NOT NULL,
      ordered_at TIMESTAMP(6) NOT NULL
    ) WITH ('connector' = 'kafka', 'topic' = 'shop.public.orders', 'format' = 'debezium-json');

    CREATE TABLE revenue (
      country STRING,
      order_day STRING,
      order_count BIGINT,
      total DECIMAL(38, 2),
      PRIMARY KEY (country, order_day) NOT ENFORCED
    ) WITH ('connector' = 'upsert-kafka', 'topic' = 'revenue', 'key.format' = 'json', 'value.format' = 'json');

    -- A subtotal has NULL in the columns that it sums over, and a key cannot be NULL.
    INSERT INTO revenue
    SELECT
      COALESCE(c.country, 'all'),
      COALESCE(CAST(CAST(o.ordered_at AS DATE) AS STRING), 'all'),
      COUNT(*),
      SUM(o.amount)
    FROM orders o JOIN customers c ON o.customer_id = c.id
    GROUP BY ROLLUP (c.country, CAST(o.ordered_at AS DATE));
