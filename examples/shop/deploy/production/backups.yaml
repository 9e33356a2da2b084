apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: backups
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests: { storage: 20Gi }
