# Good, bad and changed specs of a JobQueue: see quorate_api::cases. `old` makes a case an update; without `error`
# the resource is accepted; `by` says which layer refuses it: Rule (by default), Schema or Guard.

# --- accepted
- { case: nothing but defaults, spec: {} }
- { case: Pods only, spec: { workerPools: [], tenants: [{ name: ml, namespace: ml }] } }
- case: a dedicated pool that scales from zero
  spec:
    tenants:
      - { name: ml, weight: 3, quota: { gpu: 4 }, borrowingLimit: { gpu: 500m }, queues: [{ name: train }, { name: eval }] }
    workerPools:
      - { name: gpu, minReplicas: 0, maxReplicas: 8, capacity: { cpu: 8, gpu: 2 }, tenant: ml, taints: { gpu: "" } }
- { case: a pool is replaced, old: {}, spec: { workerPools: [{ name: large }] } }

# --- refused
- { case: two schedulers, spec: { replicas: 2 }, error: "replicas must be 1, 3 or 5" }
- { case: a tenant twice, spec: { tenants: [{ name: a }, { name: a }] }, error: tenants must have different names }
- { case: a pool twice, spec: { workerPools: [{ name: a }, { name: a }] }, error: workerPools must have different names }
- { case: a tenant in capitals, spec: { tenants: [{ name: A }] }, error: must be a DNS label }
- { case: a queue without weight, spec: { tenants: [{ name: a, queues: [{ name: q, weight: 0 }] }] }, error: must be 1 to 10000 }
- { case: a pool named as the schedulers, spec: { workerPools: [{ name: scheduler }] }, error: and not scheduler }
- { case: a maximum below the minimum, spec: { workerPools: [{ name: a, maxReplicas: 1 }] }, error: maxReplicas must be }
- { case: a pool of an unknown tenant, spec: { workerPools: [{ name: a, tenant: b }] }, error: one of the tenants }
- case: names that are too long together
  name: abcdefghijklmnopqrstuvwxyz-0123456789
  spec: { workerPools: [{ name: large-workers }] }
  error: at most 47 characters together
- { case: an unknown class, spec: { slo: { classes: { other: {} } } }, error: slo.classes must be read or write }
- { case: TLS is switched on, old: {}, spec: { tls: { secretName: a } }, error: tls cannot be switched }
- { case: a quota in gb, spec: { tenants: [{ name: a, quota: { memory: 1gb } }] }, error: memory must be a quantity, by: Guard }
- { case: half a GPU in a worker, spec: { workerPools: [{ name: a, capacity: { gpu: 500m } }] }, error: whole number, by: Guard }
- { case: a queue twice, spec: { tenants: [{ name: a, queues: [{ name: q }, { name: q }] }] }, error: listed twice, by: Guard }
- case: two tenants in one namespace
  spec: { tenants: [{ name: a, namespace: jobs }, { name: b, namespace: jobs }] }
  error: belongs to another tenant
  by: Guard
