# Good, bad and changed specs of a RateLimiter: see quorate_api::cases. `old` makes a case an update; without `error`
# the resource is accepted; `by` says who refuses it: Rule (by default), Schema or Guard.

# --- good
- case: nothing but defaults
  spec: {}
- case: no rules, for clients that bring their limits
  spec: { rules: [] }
- case: tenants, their users, and one who has a limit of his own
  spec:
    rules:
      - { name: tenant, by: [tenant], limit: 10000, unit: Minute }
      - { name: user, by: [tenant, user], limit: 100, unit: Minute, algorithm: SlidingWindow }
      - { name: big, when: [{ key: tenant, value: big }], limit: 1000000, unit: Month, algorithm: FixedWindow, replaces: [tenant] }
      - { name: own, when: [{ key: remote_address, network: 10.0.0.0/8 }], mode: Unlimited, replaces: [tenant, user] }
- case: other rules from now on
  old: {}
  spec: { rules: [{ name: all, limit: 5, every: 10, burst: 20 }] }
- case: certificates, and members for clients that each have one
  spec: { mode: PerMember, replicas: 5, tls: { secretName: certificates } }
- case: members that keep one limit
  spec: { mode: Cluster, replicas: 3, rules: [{ name: all, limit: 5, onPartition: Deny }] }
- case: limits that members keep together in their own ways
  spec:
    mode: Cluster
    replicas: 3
    rules:
      - { name: often, by: [user], limit: 10000, sharing: Lease }
      - { name: roughly, by: [remote_address], limit: 500, sharing: Gossip }
- case: more of them
  old: { mode: Cluster, replicas: 3 }
  spec: { mode: Cluster, replicas: 5 }
- case: more of them than vote
  old: { mode: Cluster, replicas: 3 }
  spec: { mode: Cluster, replicas: 12 }
- case: a password, and networks that are counted as one
  spec:
    auth: { secretName: password }
    rules: [{ name: a, limit: 1, by: [remote_address], byNetwork: { key: remote_address, ipv4: 32 } }]
- case: members without volumes
  spec: { mode: PerMember, replicas: 2, persistence: { enabled: false } }
- case: another mode
  old: { mode: PerMember, replicas: 2 }
  spec: { mode: Standalone, replicas: 1 }
- case: objectives of its own
  spec: { slo: { availability: 99.99%, classes: { check: { withinMs: 5 } } } }
- case: an upgrade by steps
  spec: { rollout: { steps: [{ members: 1, analyseSeconds: 60, pause: true }] } }

# --- bad, by the shape of the schema
- case: an unknown algorithm
  spec: { rules: [{ name: a, limit: 1, algorithm: Guess }] }
  error: unknown variant
  by: Schema
- case: a rule without a name
  spec: { rules: [{ limit: 1 }] }
  error: missing field
  by: Schema

# --- bad, by a rule
- case: no replicas
  spec: { replicas: 0 }
  error: replicas must be 1 to 100
- case: too many replicas
  spec: { mode: PerMember, replicas: 101 }
  error: replicas must be 1 to 100
- case: a multiple of the limit that nobody asked for
  spec: { replicas: 2 }
  error: replicas must be 1 in mode Standalone
- case: the same, later
  old: {}
  spec: { replicas: 3 }
  error: replicas must be 1 in mode Standalone
- case: a cluster in which two would have to agree
  spec: { mode: Cluster, replicas: 2 }
  error: replicas must be 1, or 3 and more in mode Cluster
- case: a cluster without volumes
  spec: { mode: Cluster, persistence: { enabled: false } }
  error: persistence cannot be turned off in mode Cluster
- case: the volumes removed
  old: { persistence: {} }
  spec: { persistence: { enabled: false } }
  error: persistence must stay
- case: a cluster out of one that is none
  old: {}
  spec: { mode: Cluster }
  error: mode cannot change to or from Cluster
- case: certificates from now on, in a cluster
  old: { mode: Cluster, replicas: 3 }
  spec: { mode: Cluster, replicas: 3, tls: { secretName: certificates } }
- case: a password that is in no Secret
  spec: { auth: { secretName: Open Sesame } }
  error: auth.secretName must be the name of a Secret
- case: objectives of a class that is not counted
  spec: { slo: { classes: { read: { withinMs: 5 } } } }
  error: slo.classes must be check

# --- bad, by the guards alone
- case: a rule without a limit
  spec: { rules: [{ name: a }] }
  error: "spec.rules[0].limit: must be set to the number of allowed requests"
  by: Guard
- case: a line that nobody sees as a whole
  spec: { rules: [{ name: a, limit: 1, algorithm: LeakyBucket, sharing: Lease }] }
  error: "spec.rules[0].sharing: must be Owner or Gossip for a LeakyBucket"
  by: Guard
- case: two rules of one name
  spec: { rules: [{ name: a, limit: 1 }, { name: a, limit: 2 }] }
  error: "spec.rules[1].name: must be unique"
  by: Guard
- case: a network that is none
  spec: { rules: [{ name: a, limit: 1, when: [{ key: remote_address, network: home }] }] }
  error: "spec.rules[0].when[0]: network must be an address and a length"
  by: Guard
- case: networks of a key that is not counted by
  spec: { rules: [{ name: a, limit: 1, by: [user], byNetwork: { key: remote_address } }] }
  error: "spec.rules[0].byNetwork.key: must be one of by"
  by: Guard
- case: a memory limit at which a member with all its counters would be ended
  spec: { limits: { maxCounters: 10000000 }, resources: { limits: { memory: 512Mi } } }
  error: "spec.resources.limits.memory: must be at least 891Mi"
  by: Guard

# --- backpressure and the policy API
- case: a protected service with priorities, tenants, a query and a rule that scales with it
  spec:
    rules: [{ name: a, limit: 100, scaleWith: shop }]
    backpressure:
      services:
        - name: shop
          priorities: [{ name: high, when: [{ key: path, prefix: /pay }] }, { name: default }, { name: low, when: [{ key: method, value: GET }] }]
          tenants: { key: x-tenant, weights: [{ when: [{ key: x-tenant, value: big }], weight: 3 }] }
          prometheus: { url: "http://prometheus:9090", query: sum(lag), target: 1000 }
- case: the policy API
  spec: { mode: Cluster, auth: { secretName: clients }, policyApi: { secretName: admin } }
- case: the policy API without a Raft group
  spec: { policyApi: { secretName: admin } }
  error: policyApi needs mode Cluster
- case: the policy API with the clients' password
  spec: { mode: Cluster, auth: { secretName: a }, policyApi: { secretName: a } }
  error: policyApi.secretName must differ
- case: the policy API with an invalid Secret name
  spec: { mode: Cluster, policyApi: { secretName: Open Sesame } }
  error: "spec.policyApi.secretName: must be the name of a Secret"
  by: Guard
- case: a rule that scales with an unknown service
  spec: { rules: [{ name: a, limit: 1, scaleWith: shop }] }
  error: "spec.rules[0].scaleWith: must be the name of one of backpressure.services"
  by: Guard
- case: two services of one name
  spec: { backpressure: { services: [{ name: a }, { name: a }] } }
  error: "spec.backpressure.services[1].name: must be unique"
  by: Guard
- case: a minimum above the maximum
  spec: { backpressure: { services: [{ name: a, concurrency: { min: 9, max: 8 } }] } }
  error: "spec.backpressure.services[0].concurrency.min: is 9"
  by: Guard
- case: two priorities for unmatched requests
  spec: { backpressure: { services: [{ name: a, priorities: [{ name: b }, { name: c }] }] } }
  error: "spec.backpressure.services[0].priorities[1].when: must be set"
  by: Guard
- case: a priority with the implicit name
  spec: { backpressure: { services: [{ name: a, priorities: [{ name: default, when: [{ key: a, value: b }] }] }] } }
  error: "spec.backpressure.services[0].priorities[0].name: is the name for unmatched"
  by: Guard
- case: a weight without a matcher
  spec: { backpressure: { services: [{ name: a, tenants: { key: t, weights: [{ when: [{ key: t }], weight: 2 }] } }] } }
  error: "spec.backpressure.services[0].tenants.weights[0].when[0]: must have either"
  by: Guard
- case: a password in the Prometheus URL
  spec: { backpressure: { services: [{ name: a, prometheus: { url: "http://a:b@c", query: up, target: 1 } }] } }
  error: "spec.backpressure.services[0].prometheus.url: must be"
  by: Guard
