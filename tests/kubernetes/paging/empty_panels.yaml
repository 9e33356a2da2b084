# Why a panel shows nothing in the paging test, by dashboard and title. `any` is for every dashboard.
any:
  Age of the last backup: no scenario has backups
  Refusals: a member that is gone refuses nothing
cache:
  Leader: &standalone only a cluster has a Raft group
  Term: *standalone
  Leader changes (1h): *standalone
  Leadership: *standalone
  Commit lag: *standalone
  Follower lag: *standalone
  Free space for metadata: *standalone
commit-log:
  Consumer lag: no consumer group commits offsets
geo-store:
  Conflicts: increments do not conflict
job-queue:
  Attempts: no job is submitted
  Follower lag: &alone a sole member has no followers
kv-store:
  Follower lag: *alone
operator:
  Drift corrections (5m): no owned object is changed
rate-limiter:
  Leader: *standalone
  Term: *standalone
  Leader changes (1h): *standalone
  Leadership: *standalone
  Commit lag: *standalone
  Follower lag: *standalone
  Free space for metadata: *standalone
  Concurrency limit: &unprotected no service is protected
  Why the limit last changed: *unprotected
  In flight, by priority: *unprotected
  Queue time, by priority: *unprotected
  Shed, by priority: *unprotected
  Shed, by reason: *unprotected
stream-processor:
  Follower lag: *alone
