# Why a panel shows nothing in the paging test, by dashboard and title. `any` is for every dashboard.
any:
  Age of the last backup: no scenario has backups
  Refusals: a member that is gone refuses nothing
cache: &standalone
  Leader: &no-group only a cluster has a Raft group
  Term: *no-group
  Leader changes (1h): *no-group
  Leadership: *no-group
  Commit lag: *no-group
  Follower lag: *no-group
commit-log:
  <<: *standalone
  Free space for metadata: *no-group
  Consumer lag: no consumer group commits offsets
operator:
  Drift corrections (5m): no owned object is changed
rate-limiter:
  <<: *standalone
  Concurrency limit: &unprotected no service is protected
  Why the limit last changed: *unprotected
  In flight, by priority: *unprotected
  Queue time, by priority: *unprotected
  Shed, by priority: *unprotected
  Shed, by reason: *unprotected
