apiVersion: quorate.dev/v1alpha1
kind: RaftCluster
metadata:
  name: orders
spec:
  # Try a new image here, then copy the line to production.
  image: quorate.local/quorate:dev
  storage:
    size: 1Gi
  resources:
    requests:
      cpu: 50m
      memory: 256Mi
