# Runs a command with an empty server at $ENDPOINT. $SERVER is etcd or quorate.
. "$SOURCES/common.sh"
name=${NAME:-demo} members=${MEMBERS:-1}
progress_ms=${PROGRESS_INTERVAL_MS:-600000} token_seconds=${TOKEN_SECONDS:-300}
if [ "$SERVER" = etcd ]; then
  start_etcd "$members" --watch-progress-notify-interval "${progress_ms}ms" --auth-token-ttl "$token_seconds"
  trap 'disown -a; kill -KILL "${etcd_pids[@]}"; rm -rf "$work"' EXIT
  ENDPOINT=${etcd_hosts[0]}:2379 OTHER_PIDS=${etcd_pids[*]:1}
else
  up "members: $members, etcd: {progressNotifyIntervalMs: $progress_ms, authTokenTtlMs: ${token_seconds}000}"
  trap 'quorate down >/dev/null; rm -rf "$work"' EXIT
  ENDPOINT=$(cut -d, -f1 <<<"${ETCDCTL_ENDPOINTS#http://}")
  OTHER_PIDS=$(for index in $(seq $((members - 1))); do pid_of "$name-rcl-$index"; done)
  unset ETCDCTL_ENDPOINTS
fi
export ENDPOINT OTHER_PIDS
"$@"
