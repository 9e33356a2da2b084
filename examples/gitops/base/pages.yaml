apiVersion: quorate.dev/v1alpha1
kind: Cache
metadata:
  name: pages
  annotations:
    quorate.dev/adopt-claims: "true"
spec:
  memory: 128Mi
  eviction: S3Fifo
