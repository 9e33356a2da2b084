# Three members that protect a service from overload, and shed the least important requests first.
#
#   quorate up -d -f backpressure.yaml       or: kubectl apply -f backpressure.yaml
#   quorate envoy ratelimiter/shop --upstream 127.0.0.1:8080 > envoy.yaml       (add -k for Kubernetes)
#   envoy -c envoy.yaml
apiVersion: quorate.dev/v1alpha1
kind: RateLimiter
metadata:
  name: shop
  namespace: default
spec:
  mode: Cluster
  replicas: 3
  # No fixed rates. Without this line, each address is limited to 100 requests per second.
  rules: []
  backpressure:
    services:
      - name: shop
        # Highest first. The priority without conditions takes all other requests.
        priorities:
          - { name: checkout, when: [{ key: path, prefix: /checkout }] }
          - { name: browse }
          - { name: reports, when: [{ key: path, prefix: /reports }] }
        # Within a priority, each client address gets an equal share.
        tenants: { key: remote_address }
