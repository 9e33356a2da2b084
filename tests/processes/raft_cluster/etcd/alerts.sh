# etcd's own alerts and dashboard queries, in a real Prometheus. A minute of a rule takes a second.
. "$SOURCES/common.sh"
prometheus=127.0.0.1:9090

# The jq filter shortens `for`, ranges and subquery steps. A range needs several scrapes.
jq 'def shorten: gsub("(?<n>[0-9]+)(?<unit>[smh])"; "\((.n | tonumber) * {s: 1, m: 60, h: 3600}[.unit] / 60)s");
  .groups[].rules[] |= (.for |= shorten | .expr |= gsub("(?<range>\\[[0-9smh:]+\\])"; .range | shorten))' \
  alerts.json >"$work/rules.json"

mount --mkdir -t tmpfs -o size=2g tmpfs "$work/disk"
QUORATE_STATE_DIR=$work/disk/state
up 'etcd: {}' --chaos
members=($name-rcl-{0..2})
address_of() { quorate get pod "$1" -o json | jq -r .status.podIP; }
status '{
  global: {scrape_interval: "500ms", evaluation_interval: "1s"},
  rule_files: ["rules.json"],
  scrape_configs: [{job_name: "etcd", static_configs: [{targets: .endpoints.etcd | map(ltrimstr("http://"))}]}]
}' >"$work/prometheus.json"
prometheus --config.file "$work/prometheus.json" --storage.tsdb.path "$work/data" \
  --web.listen-address $prometheus --log.level error &

has_result() { curl -fsS "http://$prometheus/api/v1/query" --data-urlencode "query=$1" | grep -F '"value":'; }
holds() { eventually "has_result ${1@Q}"; }
fires() {
  local alert
  for alert; do
    holds "ALERTS{alertname='$alert', alertstate='firing'}"
    echo "$alert fired"
  done
}
# The latency alerts depend on the machine, and the growth alert remembers four minutes.
is_quiet() { holds 'absent(ALERTS{alertname!~".*(Slow|Durations|Growth)"})'; }
# Writes about 20 times a second through one member, whatever the outcome.
load() { curl -s --rate 20/s "http://$(address_of "$1"):2379/v3/kv/put?[1-100000]" -d '{"key":"YQ=="}' >/dev/null & }

for member in "${members[@]}"; do load "$member"; done
holds 'sum(etcd_server_has_leader) == 3 and sum(etcd_server_is_leader) == 1'
is_quiet

etcdctl watch idle &
streams=($!)
etcdctl lease keep-alive "$(etcdctl lease grant 60 | cut -d' ' -f2)" >/dev/null &
streams+=($!)
mapfile -t queries < <(jq -r '.. | .expr? // empty | gsub("\\$cluster"; "etcd") | gsub("\\$__rate_interval"; "1m")' dashboard.json)
((${#queries[@]} > 15)) || fail "the dashboard has ${#queries[@]} queries"
for query in "${queries[@]}"; do
  case $query in
  *bidi_stream*) holds "($query) == 1" ;;
  *Unavailable* | *failed* | *pending* | changes*) holds "($query) >= 0" ;;
  *) holds "($query) > 0" ;;
  esac
done
kill "${streams[@]}"
for query in "${queries[@]}"; do
  [[ $query != *bidi_stream* ]] || holds "($query) == 0"
done
echo "all ${#queries[@]} queries of the dashboard have values"

# while_repeating COMMAND ALERT...
while_repeating() {
  touch "$work/repeat"
  while [ -e "$work/repeat" ]; do $1; done &
  fires "${@:2}"
  rm "$work/repeat"
  wait $!
}

move_leader() {
  local id
  for id in $(etcdctl member list | cut -d, -f1); do
    etcdctl move-leader "$id" >/dev/null 2>&1 || true
    sleep 1
  done
}
while_repeating move_leader etcdHighNumberOfLeaderChanges

pids=($(for member in "${members[@]}"; do pid_of "$member"; done))
stutter() {
  kill -STOP "${pids[@]:1}"
  sleep 0.35
  kill -CONT "${pids[@]:1}"
  sleep 0.05
}
while_repeating stutter etcdMemberCommunicationSlow etcdGRPCRequestsSlow

kill -STOP "${pids[2]}"
fires etcdMembersDown
holds "rate(etcd_network_peer_sent_failures_total{To='${members[2]}'}[5s]) > 0"
kill -STOP "${pids[1]}"
fires etcdInsufficientMembers etcdNoLeader
kill -CONT "${pids[@]}"
is_quiet

sed 's/delay: .*/delay: 600ms/' "$SOURCES/../../../../chaos-mesh/raft-cluster/disks-slow.yaml" >"$work/slow.yaml"
quorate chaos run "$work/slow.yaml" >"$work/chaos.log" 2>&1 &
fires etcdHighFsyncDurations
kill $!

# The members share this disk, and each frees its ballast when it is full.
fill_disk() {
  local excess=$(($(df -B1 --output=avail "$work/disk" | tail -1) - (32 << 20)))
  # A member may take its ballast back after `df`. The next round then fills the rest.
  ((excess <= 0)) || fallocate -l $excess "$(mktemp "$work/disk/filler.XXXX")" || true
  sleep 1
}
while_repeating fill_disk etcdDatabaseQuotaLowSpace etcdExcessiveDatabaseGrowth \
  etcdHighNumberOfFailedGRPCRequests etcdHighNumberOfFailedProposals
rm "$work"/disk/filler.*
is_quiet
echo "the alerts cleared"
