apiVersion: quorate.dev/v1alpha1
kind: Cache
metadata:
  name: pages
spec:
  memory: 128Mi
  rollout:
    rollback: Automatic
