# A primary with two replicas that loses no acknowledged write.
apiVersion: quorate.dev/v1alpha1
kind: Cache
metadata:
  name: demo
  namespace: default
spec:
  mode: Replicated
  replicas: 2
  replication: { acknowledge: Replica }
  persistence: { appendFsync: Always }
  sentinelMasterName: jobs
