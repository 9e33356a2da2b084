# Good, bad and changed specs of a GeoStore: see quorate_api::cases. `old` makes a case an update; without `error`
# the resource is accepted; `by` says who refuses it: Rule (by default), Schema or Guard.

# --- accepted
- { case: nothing but defaults, spec: {} }
- case: regions of different sizes on their own nodes
  spec:
    replicas: 3
    regions:
      - { name: eu-west-1, nodeSelector: { topology.kubernetes.io/region: eu-west-1 } }
      - { name: us-east-1, members: 5, replicationFactor: 2 }
- case: joined to another resource
  spec:
    storeId: carts
    tls: { secretName: certificates }
    memberService: { type: LoadBalancer }
    remotePeers: [{ ipBlock: { cidr: 192.0.2.0/24 } }]
    regions: [{ name: eu }]
    remoteRegions: [{ name: us, endpoints: ["us-0.example.com:7074", "192.0.2.1:7074", "[2001:db8::1]:7074"] }]
- case: the only region drains into a remote one
  spec:
    storeId: carts
    tls: { secretName: certificates }
    regions: [{ name: eu, members: 0 }]
    remoteRegions: [{ name: us, endpoints: ["us-0.example.com:7074"] }]
- { case: scaled, old: {}, spec: { replicas: 3 } }
- { case: a region is added, old: { regions: [{ name: eu }] }, spec: { regions: [{ name: us }, { name: eu }] } }
- case: a drained region is removed
  old: { regions: [{ name: eu }, { name: us, members: 0 }] }
  spec: { regions: [{ name: eu }] }
- { case: objectives per class, spec: { slo: { classes: { write: { withinMs: 250 }, divergence: { latency: 99.9% } } } } }

# --- regions
- { case: no replicas, spec: { replicas: 0 }, error: "replicas must be 1 to 32" }
- { case: a name in capitals, spec: { regions: [{ name: EU }] }, error: "name must be lowercase letters" }
- { case: too many members, spec: { regions: [{ name: eu, members: 33 }] }, error: "members must be 0 to 32" }
- { case: no copies, spec: { regions: [{ name: eu, replicationFactor: 0 }] }, error: "replicationFactor must be 1 to 7" }
- { case: a name twice, spec: { regions: [{ name: eu }, { name: eu }] }, error: "must all have different names" }
- { case: every region drained, spec: { regions: [{ name: eu, members: 0 }] }, error: "no copy of the data would remain" }
- case: names too long for a pod
  name: abcdefghijklmnopqrstuvwxyz-0123456789-ab
  spec: { regions: [{ name: eu-west-1 }] }
  error: "at most 47 characters together"
- case: a bad node label
  spec: { regions: [{ name: eu, nodeSelector: { "a b": c } }] }
  error: "spec.regions[0].nodeSelector.a b"
  by: Guard
- { case: a region with members is removed, old: {}, spec: { regions: [{ name: eu }] }, error: "first set its members to 0" }
- case: scaled although no region follows replicas
  old: { regions: [{ name: eu, members: 3 }] }
  spec: { regions: [{ name: eu, members: 3 }], replicas: 5 }
  error: "replicas has no effect"

# --- multi-cluster stores
- case: remote regions without a store ID
  spec: { tls: { secretName: c }, remoteRegions: [{ name: sa, endpoints: ["sa-0.example.com:7074"] }] }
  error: "remoteRegions needs storeId"
- case: remote regions with the default CA
  spec: { storeId: carts, remoteRegions: [{ name: sa, endpoints: ["sa-0.example.com:7074"] }] }
  error: "need a CA that all clusters share"
- case: a remote region with a local name
  spec: { storeId: carts, tls: { secretName: c }, remoteRegions: [{ name: eu, endpoints: ["eu-0.example.com:7074"] }] }
  error: "must all have different names"
- case: a URL as endpoint
  spec: { storeId: carts, tls: { secretName: c }, remoteRegions: [{ name: sa, endpoints: ["https://sa.example.com:7074"] }] }
  error: "endpoints must be HOST:PORT"
- case: a port out of range
  spec: { storeId: carts, tls: { secretName: c }, remoteRegions: [{ name: sa, endpoints: ["sa.example.com:70740"] }] }
  error: "port must be 1 to 65535"
  by: Guard
- case: one endpoint for two members
  spec: { storeId: carts, tls: { secretName: c }, remoteRegions: [{ name: sa, endpoints: ["sa.example.com:1", "sa.example.com:1"] }] }
  error: "is listed twice"
  by: Guard
- { case: member Services with the default CA, spec: { memberService: {} }, error: "set tls.certManager" }
- { case: member Services with the operator's CA, spec: { memberService: {}, tls: { issuer: Operator } }, error: "set tls.certManager" }
- { case: member Services with cert-manager, spec: { memberService: {}, tls: { certManager: { issuerRef: { name: shared } } } } }
- { case: remote peers of a single cluster, spec: { remotePeers: [] }, error: "remotePeers needs remoteRegions or memberService" }
- case: remote peers without a policy
  spec: { tls: { secretName: c }, memberService: {}, remotePeers: [], networkPolicy: { enabled: false } }
  error: "networkPolicy.enabled: true"
- case: a remote peer that is not a network
  spec: { tls: { secretName: c }, memberService: {}, remotePeers: [{ ipBlock: { cidr: 192.0.2.1 } }] }
  error: "spec.remotePeers[0].ipBlock.cidr"
  by: Guard
- { case: a store ID with a space, spec: { storeId: "a b" }, error: "storeId must be letters" }
- { case: a store ID is added, old: {}, spec: { storeId: carts }, error: "storeId cannot be set" }
- { case: TLS is switched on, old: {}, spec: { tls: { secretName: c } } }

# --- settings
- { case: a cache in millibytes, spec: { cacheSize: 512m }, error: "cacheSize must be a quantity of 1Mi to 1Ti" }
- { case: a wrong unit, spec: { maxHintSize: 1gb }, error: "maxHintSize must be a quantity of 1Mi to 4Gi" }
- case: a memory limit below the cache
  spec: { cacheSize: 1Gi, resources: { limits: { memory: 1Gi } } }
  error: "or lower cacheSize"
  by: Guard
- { case: an unknown class, spec: { slo: { classes: { other: {} } } }, error: "slo.classes must be read, write or divergence" }
- { case: a threshold in the wrong place, spec: { slo: { classes: { divergence: { withinMs: 500 } } } }, error: "divergenceObjectiveMs" }
