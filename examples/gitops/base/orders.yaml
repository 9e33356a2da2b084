apiVersion: quorate.dev/v1alpha1
kind: RaftCluster
metadata:
  name: orders
  annotations:
    # If a commit removes this resource, its revert finds the data again.
    quorate.dev/adopt-claims: "true"
spec:
  members: 3
