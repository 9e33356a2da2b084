# The applications' users are generated. To use `quorate kafka`, add the key `admin` in the cluster.
apiVersion: v1
kind: Secret
metadata: { name: events }
