apiVersion: quorate.dev/v1alpha1
kind: Cache
metadata:
  name: pages
spec:
  image: quorate.local/quorate:dev
  memory: 512Mi
  mode: Cluster
  shards: 1
  replicas: 2
  pods:
    spread: Required
