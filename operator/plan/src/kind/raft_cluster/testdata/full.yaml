# Every field set.
apiVersion: quorate.dev/v1alpha1
kind: RaftCluster
metadata:
  name: orders
  namespace: shop
  uid: 11111111-2222-3333-4444-555555555555
spec:
  members: 5
  image: registry.example.com/quorate/raft-cluster:0.2.0
  version: 0.2.0
  storage:
    size: 50Gi
    storageClassName: fast
    retention:
      whenDeleted: Delete
      whenScaled: Delete
  resources:
    requests:
      cpu: "1"
      memory: 2Gi
    limits:
      memory: 4Gi
  timing:
    electionTimeoutMs: 2000
    heartbeatIntervalMs: 200
  snapshots:
    compactAfterEntries: 50000
    compactAfterBytes: 268435456
    keepEntries: 10000
  limits:
    maxKeyBytes: 1024
    maxValueBytes: 262144
    maxBatchOperations: 64
    maxBatchBytes: 1048576
    maxPageEntries: 500
    maxPendingBytes: 33554432
    maxPendingRequests: 5000
    maxConnections: 2048
    maxSessions: 5000
    sessionLifetimeMs: 30000
    requestTimeoutMs: 3000
    lagBoundEntries: 500
    freeSpaceReserveBytes: 1073741824
  tls:
    secretName: orders-certificates
  service:
    type: LoadBalancer
    annotations:
      example.com/scheme: internal
  allowedHosts: [orders.example.com, "*.shop.example.com"]
  allowedOrigins: ["https://panel.example.com"]
  monitoring:
    scrapeAnnotations: false
  slo:
    availability: 99.95%
    latency: 99.5%
    withinMs: 50
    classes:
      write: { availability: 99.5%, latency: 95%, withinMs: 250 }
    windowDays: 28
    minFailures: 7
  logging:
    format: Json
    filter: info,quorate_multi_raft=debug
  paused: true
  pods:
    nodeSelector:
      disk: nvme
    tolerations:
      - key: dedicated
        operator: Equal
        value: quorate
        effect: NoSchedule
    spread: Required
    priorityClassName: important
    imagePullSecrets: [registry]
    terminationGracePeriodSeconds: 60
  podOverrides:
    metadata:
      annotations:
        example.com/team: storage
    spec:
      securityContext:
        fsGroup: 2000
      containers:
        - name: member
          env:
            - name: RUST_BACKTRACE
              value: "1"
        - name: tail
          image: busybox:1.37
