# A multi-region store with three regions of one member: it serves HTTP, gRPC and the Redis protocol.
#
#   quorate example geostore | quorate up -f -       on this machine
#   quorate example geostore | kubectl apply -f -    on Kubernetes, with the operator running
#
# Commented-out fields show the defaults. Quorate's documentation describes every field in docs/reference/geostore.md.
apiVersion: quorate.dev/v1alpha1
kind: GeoStore
metadata:
  name: demo
  namespace: default
spec:
  # Each region is a StatefulSet with its own client Service, such as demo-geo-eu-client. It keeps replicationFactor copies
  # of each key, at most one per member. A region may state its own `members`, and a `nodeSelector` for its pods.
  regions:
    - { name: eu, replicationFactor: 3 }
    - { name: us, replicationFactor: 3 }
    - { name: ap, replicationFactor: 3 }

  # The number of members in each region. With 3, a region keeps serving while one member is down.
  #replicas: 1

  # Members refuse what they cannot keep. `allowMultipleWinners: true` runs SET NX, WATCH and pops, although several clients
  # can then win. `strictIsolation: false` runs a transaction key by key if its keys are on different members.

  # To join regions in other clusters, see `storeId`, `memberService` and `remoteRegions` in docs/kinds/geo-store/operations.md.

  #storage:
  #  size: 10Gi
  #  retention:
  #    whenDeleted: Retain
  #    whenScaled: Retain

  # Without `cacheSize`, the cache uses what is free of the memory request.
  #maxHintSize: 16Mi
  #requestTimeoutMs: 3000
  #sessionTimeoutMs: 2000

  # How far a region may be behind another before that counts against the divergence objective.
  #divergenceObjectiveMs: 5000

  # The image (`image: registry.example.com/quorate:0.7.0`) defaults to the operator's, or on this machine to the
  # `quorate-geo-store` next to `quorate`.

  # Memory is raised to what the cache and the hints need.
  #resources:
  #  requests:
  #    cpu: 200m
  #    memory: 256Mi

  # `backup` and `restoreFrom` are described in docs/operate/backup.md.

  # Clients use TLS and the generated password in the Secret demo-geo-auth. `quorate connect` supplies both.
  # The opt-outs are `auth: {anonymous: true}` and `tls: {clients: Plaintext}`.
  #auth: {}
  #tls:
  #  clients: Tls

  #service:
  #  type: ClusterIP

  #monitoring:
  #  scrapeAnnotations: true

  # Availability and latency objectives: see docs/operate/objectives.md.
  #slo:
  #  availability: 99.9%
  #  latency: 99%
  #  withinMs: 100
  #  windowDays: 30
  #  minFailures: 10

  #logging:
  #  format: Human
  #  filter: info

  #pods:
  #  spread: Preferred
  #  terminationGracePeriodSeconds: 30

  # With `rollout: {steps: [{members: 1, analyseSeconds: 300}]}` a canary is analysed before the other members are upgraded,
  # and a failed upgrade is rolled back: see docs/operate/rollouts.md.

  # If true, the operator makes no changes but still updates the status.
  #paused: false
