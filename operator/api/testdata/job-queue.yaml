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
- { case: a pool for each tenant by default, spec: { tenants: [{ name: a, secrets: [db] }, { name: b }] } }
- { case: a shared pool, spec: { tenants: [{ name: a }, { name: b }], workerPools: [{ name: w, shared: true }] } }
- case: grants, webhooks, prices and a file store
  spec:
    tenants: [{ name: a, secrets: [db], volumes: [data] }]
    workerPools: [{ name: a, tenant: a }]
    webhooks: [{ name: ci, url: "https://ci.example.com?from=jobs", tenants: [a] }, { name: chat, urlSecret: chat }]
    pricing: { currency: EUR, perHour: { cpu: "0.04", gpu: 2 } }
    files: { volume: { claimName: files } }

# --- refused
- { case: two schedulers, spec: { replicas: 2 }, error: "replicas must be 1, 3 or 5" }
- { case: a tenant twice, spec: { tenants: [{ name: a }, { name: a }] }, error: tenants must have different names }
- { case: a pool twice, spec: { workerPools: [{ name: a }, { name: a }] }, error: workerPools must have different names }
- { case: a tenant in capitals, spec: { tenants: [{ name: A }] }, error: must be a DNS label }
- { case: a queue without weight, spec: { tenants: [{ name: a, queues: [{ name: q, weight: 0 }] }] }, error: must be 1 to 10000 }
- { case: a pool named as the schedulers, spec: { workerPools: [{ name: scheduler }] }, error: and not scheduler }
- { case: a maximum below the minimum, spec: { workerPools: [{ name: a, maxReplicas: 1 }] }, error: maxReplicas must be }
- { case: a pool of an unknown tenant, spec: { workerPools: [{ name: a, tenant: b }] }, error: one of the tenants }
- case: a pool that tenants would share unawares
  spec: { tenants: [{ name: a }, { name: b }], workerPools: [{ name: w }] }
  error: "shared: true"
  by: Guard
- { case: a shared pool of one tenant, spec: { workerPools: [{ name: w, tenant: default, shared: true }] }, error: cannot be combined, by: Guard }
- { case: a tenant that cannot name its pool, spec: { tenants: [{ name: a }, { name: scheduler }] }, error: list the pools, by: Guard }
- case: names that are too long together
  name: abcdefghijklmnopqrstuvwxyz-0123456789
  spec: { workerPools: [{ name: large-workers }] }
  error: at most 47 characters together
- { case: an unknown class, spec: { slo: { classes: { other: {} } } }, error: slo.classes must be read or write }
- { case: TLS is switched on, old: {}, spec: { tls: { secretName: a } } }
- { case: a quota in gb, spec: { tenants: [{ name: a, quota: { memory: 1gb } }] }, error: memory must be a quantity, by: Guard }
- { case: memory in thousandths of a byte, spec: { workerPools: [{ name: a, capacity: { cpu: 1, memory: 512m } }] }, error: "at least 1Mi", by: Guard }
- { case: a plural of cpu, spec: { workerPools: [{ name: a, capacity: { cpus: 2 } }] }, error: write cpu, by: Guard }
- { case: a short name for memory, spec: { workerPools: [{ name: a, capacity: { cpu: 2, mem: 4 } }] }, error: write memory, by: Guard }
- { case: a capacity without cpu, spec: { workerPools: [{ name: a, capacity: { gpu: 1 } }] }, error: must list cpu, by: Guard }
- { case: too little cpu for a job, spec: { workerPools: [{ name: a, capacity: { cpu: 0 } }] }, error: at least 10m, by: Guard }
- { case: half a licence, spec: { workerPools: [{ name: a, capacity: { cpu: 1, licence: 500m } }] }, error: whole number, by: Guard }
- { case: a request without a unit, spec: { workerPools: [{ name: a, resources: { requests: { memory: 512 } } }] }, error: "at least 1Mi", by: Guard }
- { case: a quota of megacores, spec: { tenants: [{ name: a, quota: { cpu: 500M } }] }, error: in cores, by: Guard }
- { case: a limit that no job counts against, spec: { tenants: [{ name: a, queues: [{ name: q, borrowingLimit: { nvidia.com/gpu: 1 } }] }] }, error: write gpu, by: Guard }
- { case: a price that no job pays, spec: { pricing: { currency: EUR, perHour: { CPU: 1 } } }, error: write cpu, by: Guard }
- { case: half a GPU in a worker, spec: { workerPools: [{ name: a, capacity: { cpu: 1, gpu: 500m } }] }, error: whole number, by: Guard }
- { case: a queue twice, spec: { tenants: [{ name: a, queues: [{ name: q }, { name: q }] }] }, error: listed twice, by: Guard }
- case: two tenants in one namespace
  spec: { tenants: [{ name: a, namespace: jobs }, { name: b, namespace: jobs }] }
  error: belongs to another tenant
  by: Guard
- { case: a grant that no job can use, spec: { tenants: [{ name: a, secrets: [db] }] }, error: dedicated pool, by: Guard }
- { case: a path as a grant, spec: { tenants: [{ name: a, namespace: a, volumes: [../b] }] }, error: is not the name of, by: Guard }
- { case: files on the volumes of the schedulers, spec: { files: {} } }
- { case: two file stores, spec: { files: { volume: { claimName: f }, gcs: { bucket: b, secretName: s } } }, error: takes only one of s3 }
- { case: a webhook without a URL, spec: { webhooks: [{ name: a }] }, error: exactly one of url and urlSecret }
- { case: a webhook in capitals, spec: { webhooks: [{ name: A, urlSecret: a }] }, error: a name must be a DNS label }
- { case: a webhook twice, spec: { webhooks: [{ name: a, urlSecret: a }, { name: a, urlSecret: b }] }, error: listed twice, by: Guard }
- { case: a password in a URL, spec: { webhooks: [{ name: a, url: "https://u:p@example.com" }] }, error: without credentials, by: Guard }
- { case: a webhook by FTP, spec: { webhooks: [{ name: a, url: "ftp://example.com" }] }, error: http or https, by: Guard }
- { case: a webhook of an unknown tenant, spec: { webhooks: [{ name: a, urlSecret: a, tenants: [b] }] }, error: not one of, by: Guard }
- { case: a formula as a currency, spec: { pricing: { currency: "=1", perHour: {} } }, error: must consist of letters }
- { case: a negative price, spec: { pricing: { currency: EUR, perHour: { cpu: "-1" } } }, error: must be a price, by: Guard }
- { case: a price that would be rounded, spec: { pricing: { currency: EUR, perHour: { cpu: "0.0000001" } } }, error: 6 decimals, by: Guard }
