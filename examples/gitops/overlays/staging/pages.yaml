apiVersion: quorate.dev/v1alpha1
kind: Cache
metadata:
  name: pages
spec:
  image: quorate.local/quorate:dev
  resources:
    requests:
      cpu: 50m
