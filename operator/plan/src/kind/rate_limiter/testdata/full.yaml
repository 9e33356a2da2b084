# With certificates, a password, more counters than the usual memory holds, and a rule whose text needs care in a file.
apiVersion: quorate.dev/v1alpha1
kind: RateLimiter
metadata:
  name: demo
  namespace: default
spec:
  mode: PerMember
  replicas: 3
  responseHeaders: true
  rules:
    - name: login
      domain: shop
      when:
        - { key: path, prefix: /it's/login }
      by: [remote_address]
      byNetwork: { key: remote_address }
      limit: 5
      unit: Minute
      algorithm: SlidingLog
  limits: { maxCounters: 10000000 }
  tls: { secretName: certificates }
  auth: { secretName: password }
