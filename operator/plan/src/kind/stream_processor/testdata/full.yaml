apiVersion: quorate.dev/v1alpha1
kind: StreamProcessor
metadata:
  name: demo
  namespace: default
spec:
  sql: |
    CREATE TABLE a (n INT) WITH ('connector' = 'kafka', 'topic' = 'a', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset');
    CREATE TABLE b (n INT) WITH (
      'connector' = 'kafka', 'topic' = 'b', 'properties.bootstrap.servers' = 'kafka.data.svc:9093',
      'format' = 'avro-confluent', 'avro-confluent.url' = 'https://registry.data.svc');
    INSERT INTO b SELECT n FROM a;
  commitLog: { name: events, user: pipeline }
  kafka:
    - bootstrapServers: ["kafka.data.svc:9093"]
      tls: { caSecretName: kafka-ca, certificateSecretName: kafka-client }
      sasl: { mechanism: SCRAM-SHA-256, secretName: kafka-login }
  schemaRegistries: [{ url: "https://registry.data.svc", basicAuthSecretName: registry-login }]
  checkpoints:
    s3: { bucket: checkpoints, secretName: s3 }
  networkPolicy: { egress: [] }
  tls: { issuer: Operator }
  auth: { secretName: password }
  backup:
    schedule: "@daily"
    s3: { bucket: backups, secretName: s3 }
status:
  commitLog: { name: events, found: true, caSecretName: events-clg-tls, usersSecretName: users, acceptsCertificates: false }
