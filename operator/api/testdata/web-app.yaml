# Good and bad specs of a WebApp: see quorate_api::cases.

- case: only an image
  spec: {image: shop}
- case: the usual container settings
  spec: {image: shop, env: [{name: A, valueFrom: {secretKeyRef: {name: a, key: b}}}], envFrom: [{configMapRef: {name: c}}], readinessProbe: {httpGet: {path: /up, port: http}}}
- case: a canary with autoscaling
  spec: {image: shop, monitoring: {}, autoscaling: {}, slo: {}, rollout: {steps: [{weight: 10}, {weight: 50, pause: true}]}}
- case: an SLO without metrics
  spec: {image: shop, slo: {}}
  error: monitoring.enabled must be true
- case: a threshold between buckets
  spec: {image: shop, monitoring: {}, slo: {withinMs: 300}}
  error: must be a bucket
- case: a long scrape interval
  spec: {image: shop, monitoring: {scrapeInterval: 5m}}
  error: from 1s to 2m
- case: a minimum above the maximum
  spec: {image: shop, autoscaling: {minReplicas: 11}}
  error: must not exceed maxReplicas
- case: blue-green with steps
  spec: {image: shop, monitoring: {}, rollout: {strategy: BlueGreen, steps: [{weight: 5}]}}
  error: needs the strategy Canary
- case: egress rules without effect
  spec: {image: shop, security: {egress: []}}
  error: security.egress needs
- case: clients without a policy
  spec: {image: shop, security: {networkPolicy: none, clients: []}}
  error: security.clients needs
- case: a relative mount
  spec: {image: shop, volumes: [{mountPath: data}]}
  error: absolute mountPath
- case: an unknown kind
  spec: {image: shop, uses: [{kind: Redis, name: a}]}
  error: must be one of
  by: Guard
- case: another namespace
  spec: {image: shop, uses: [{kind: Cache, name: other/a}]}
  error: in the same namespace
  by: Guard
- case: a tenant of a Cache
  spec: {image: shop, uses: [{kind: Cache, name: a, tenant: t}]}
  error: does not apply to a Cache
  by: Guard
- case: two Caches without a prefix
  spec: {image: shop, uses: [{kind: Cache, name: a}, {kind: Cache, name: b}]}
  error: must differ
  by: Guard
- case: a path as the name of a Secret
  spec: {image: shop, envFrom: [{secretRef: {name: ../a}}]}
  error: not a valid name
  by: Guard
- case: a misspelled metric
  spec: {image: shop, autoscaling: {metrics: [{type: Pods, pod: {metric: {name: a}}}]}}
  error: not a known field
  by: Guard
- case: autoscaling without a CPU request
  spec: {image: shop, autoscaling: {}, resources: {requests: {memory: 1Gi}}}
  error: required for autoscaling
  by: Guard
- case: an analysis of two scrapes
  spec: {image: shop, monitoring: {}, rollout: {analyseSeconds: 60}}
  error: at least three times
  by: Guard
- case: a query without a window
  spec: {image: shop, slo: {queries: {requests: "rate(a[$window])", errors: b}}}
  error: must be a rate
  by: Guard
- case: a selector label
  spec: {image: shop, podOverrides: {metadata: {labels: {app.kubernetes.io/name: cache}}}}
  error: set by the operator
  by: Guard
- case: no image
  spec: {command: [shop]}
  error: required on Kubernetes
  by: Guard
- case: topics of a Cache
  spec: {image: shop, uses: [{kind: Cache, name: a, access: {read: [t]}}]}
  error: does not apply to a Cache
  by: Guard
- case: a named and a generated user
  spec: {image: shop, uses: [{kind: CommitLog, name: a, user: b, access: {read: [t]}}]}
  error: cannot be combined with access
  by: Guard
- case: a wildcard inside a topic name
  spec: {image: shop, uses: [{kind: CommitLog, name: a, access: {write: ["a*b"]}}]}
  error: a prefix followed by
  by: Guard
