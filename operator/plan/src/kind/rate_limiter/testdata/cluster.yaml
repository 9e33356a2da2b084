# Three members that keep one limit, protect a service and serve the policy API.
apiVersion: quorate.dev/v1alpha1
kind: RateLimiter
metadata:
  name: demo
  namespace: default
spec:
  mode: Cluster
  replicas: 3
  policyApi: { secretName: administrator }
  networkPolicy: { egress: [] }
  backpressure:
    services:
      - name: shop
        prometheus: { url: "http://prometheus.monitoring.svc:9090", query: sum(lag), target: 1000 }
