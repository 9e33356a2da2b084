# The CEL rules of the value `guardrails`. templates/guardrails.yaml renders them for either engine.
# Each expression is true for a resource that complies, and is skipped for the kinds in `exempt`.
tls:
  exempt: [WebApp]
  expression: "!has(object.spec.tls) || !has(object.spec.tls.clients) || object.spec.tls.clients != 'Plaintext'"
  message: remove spec.tls.clients

authentication:
  # A JobQueue always requires tokens.
  exempt: [WebApp, JobQueue]
  expression: "!has(object.spec.auth) || !has(object.spec.auth.anonymous) || !object.spec.auth.anonymous || has(object.spec.acl)"
  message: remove spec.auth.anonymous

backups:
  exempt: [WebApp, Cache, RateLimiter]
  expression: has(object.spec.backup) && has(object.spec.backup.schedule)
  message: set spec.backup.schedule

members:
  exempt: [WebApp]
  # Gatekeeper's CLI applies no defaults, so those of the CRDs are repeated here.
  expression: >-
    object.kind == 'RaftCluster' ? object.spec.?members.orValue(3) >= 3 :
    object.kind == 'CommitLog' ? object.spec.?brokers.orValue(1) >= 3 :
    object.kind == 'RateLimiter' ? object.spec.?replicas.orValue(1) >= 3 :
    object.kind == 'Cache' ? object.spec.?mode.orValue('') in ['Cluster', 'Replicated'] && object.spec.?replicas.orValue(2) >= 1 &&
    object.spec.?shards.orValue(1) * (object.spec.?replicas.orValue(2) + 1) >= 3 :
    object.kind == 'GeoStore' ? !has(object.spec.regions) ||
    object.spec.regions.map(it, int(it.?members.orValue(object.spec.?replicas.orValue(1)))).sum() >= 3 :
    object.spec.?replicas.orValue(3) >= 3 && object.spec.?replicationFactor.orValue(3) >= 3
  message: run at least three members, with replication

pinnedImages:
  exempt: []
  expression: >-
    [[object.spec.?image.orValue('')],
    object.spec.?podOverrides.?spec.?containers.orValue([]).map(it, has(it.image), it.image),
    object.spec.?podOverrides.?spec.?initContainers.orValue([]).map(it, has(it.image), it.image)]
    .all(images, images.all(image, image.matches(':[^/:]*[0-9][^/:]*$')))
  message: pin spec.image and any sidecar image to a digest, or to a tag with a version number
