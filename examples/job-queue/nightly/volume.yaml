# The input volume on Kubernetes. With ReadWriteOnce, all workers must fit on its node.
# Use ReadWriteMany if your storage class has it.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: orders
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 1Gi }
