# The pods beside the resources of default_deny.sh: two clients, and an S3 server in another namespace.
apiVersion: v1
kind: Pod
metadata: { name: client, namespace: default, labels: { run: client } }
spec:
  containers: [{ name: main, image: "quorate.local/agnhost:2.56" }]
---
apiVersion: v1
kind: Pod
metadata: { name: unlisted, namespace: default, labels: { run: unlisted } }
spec:
  containers: [{ name: main, image: "quorate.local/agnhost:2.56" }]
---
# Both may send anything, so that only the generated ingress rules decide.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: clients, namespace: default }
spec:
  podSelector: { matchExpressions: [{ key: run, operator: Exists }] }
  policyTypes: [Egress]
  egress: [{}]
---
apiVersion: v1
kind: Secret
metadata: { name: s3, namespace: default }
stringData: { AWS_ACCESS_KEY_ID: test-key, AWS_SECRET_ACCESS_KEY: test-secret }
---
apiVersion: v1
kind: Namespace
metadata: { name: storage }
---
# It has the listed client's label, which must not count in another namespace.
apiVersion: v1
kind: Pod
metadata: { name: s3, namespace: storage, labels: { run: client } }
spec:
  containers:
    - name: main
      image: quorate.local/agnhost:2.56
      command: [sh, -c, "mkdir -p /data/backups && exec rclone serve s3 --addr :9000 --auth-key test-key,test-secret /data"]
---
apiVersion: v1
kind: Service
metadata: { name: s3, namespace: storage }
spec:
  selector: { run: client }
  ports: [{ port: 9000 }]
