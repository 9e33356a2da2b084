apiVersion: quorate.dev/v1alpha1
kind: RaftCluster
metadata:
  name: orders
  annotations:
    # Argo CD asks before it deletes this resource.
    argocd.argoproj.io/sync-options: Prune=confirm,Delete=confirm
spec:
  image: quorate.local/quorate:dev
  storage:
    size: 20Gi
  pods:
    spread: Required
  rollout:
    steps:
      - members: 1
        analyseSeconds: 300
