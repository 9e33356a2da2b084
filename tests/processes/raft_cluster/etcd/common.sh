# Functions of the scenarios. Each scenario has its own network and PID namespaces, so its
# processes end with it.
set -euo pipefail
work=$(mktemp -d)
export QUORATE_STATE_DIR=$work/state

fail() {
  echo "$*" >&2
  exit 1
}

equal() { [ "$1" = "$2" ] || fail "line ${BASH_LINENO[0]}: '${1::2000}' is not '${2::2000}'"; }

# Repeats a shell command until it succeeds. The deadline only catches hangs.
eventually() {
  local deadline=$((SECONDS + 120)) attempts=0
  until eval "$1" >"$work/attempt" 2>&1; do
    ((SECONDS < deadline)) || fail "never succeeded: $1: $(cat "$work/attempt")"
    sleep "$((++attempts > 10)).2"
  done
}

# refused TEXT COMMAND...
refused() {
  local printed
  if printed=$("${@:2}" 2>&1); then fail "succeeded: ${*:2}"; fi
  [[ $printed == *"$1"* ]] || fail "${*:2}: no '$1' in: $printed"
}

name=demo
manifest() { echo "{apiVersion: quorate.dev/v1alpha1, kind: RaftCluster, metadata: {name: $name}, spec: {$1}}"; }
status() { quorate get raftcluster $name -o json | jq -r ".status | $1"; }
pid_of() { quorate get pod "$1" -o json | jq -r '.metadata.annotations["quorate.dev/pid"]'; }
wait_ready() { quorate rollout status raftcluster/$name --timeout 5m >/dev/null; }
use_cluster() { export ETCDCTL_ENDPOINTS=$(status '.endpoints.etcd // [] | join(",")'); }

# up SPEC [FLAG...]
up() {
  manifest "$1" | quorate up --insecure -d -f - "${@:2}" >"$work/up.log" 2>&1 || fail "$(cat "$work/up.log")"
  use_cluster
}

apply() {
  manifest "$1" | quorate apply -f - >/dev/null
  wait_ready
  use_cluster
}

# start_etcd MEMBERS [FLAG...] sets etcd_hosts and etcd_pids. Several clusters can run at once.
start_etcd() {
  local index host peers=() subnet=127.$((1 + $$ / 250 % 200)).$(($$ % 250))
  etcd_hosts=($(seq -f "$subnet.%g" "$1")) etcd_pids=()
  for index in "${!etcd_hosts[@]}"; do peers+=("$name$index=http://${etcd_hosts[index]}:2380"); done
  for index in "${!etcd_hosts[@]}"; do
    host=${etcd_hosts[index]}
    etcd --name "$name$index" --data-dir "$work/etcd$index" --initial-cluster "$(IFS=,; echo "${peers[*]}")" \
      --{listen,advertise}-client-urls="http://$host:2379" \
      --{listen,initial-advertise}-peer-urls="http://$host:2380" "${@:2}" >>"$work/etcd.log" 2>&1 &
    etcd_pids+=($!)
  done
  eventually "curl -fsS http://${etcd_hosts[0]}:2379/health"
}
