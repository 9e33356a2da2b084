# Patroni keeps its primary through a rolling upgrade and a killed leader, and then fails over.
. "$SOURCES/common.sh"
up 'etcd: {}'
PATH=$PATH:$(ls -d /usr/lib/postgresql/*/bin | tail -1)
export PYTHONPATH=$PWD/python
cd "$work"
trap 'tail -n 20 1.log 2.log >&2' EXIT

start_patroni() {
  cat >"$1.yaml" <<YAML
scope: demo
name: node$1
etcd3: {hosts: "${ETCDCTL_ENDPOINTS//http:\/\//}"}
restapi: {listen: "127.0.0.1:800$1", connect_address: "127.0.0.1:800$1"}
bootstrap:
  dcs: {ttl: 20, loop_wait: 1, retry_timeout: 9}
  initdb: [no-sync]
watchdog: {mode: "off"}
postgresql:
  listen: 127.0.0.1:543$1
  connect_address: 127.0.0.1:543$1
  data_dir: $work/data$1
  pgpass: $work/pgpass$1
  parameters: {unix_socket_directories: ""}
  basebackup: {checkpoint: fast}
  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
YAML
  # PostgreSQL refuses to run with user ID 0.
  unshare --map-user nobody --map-group nogroup python3 -m patroni "$1.yaml" >"$1.log" 2>&1 &
}
sql() { psql -h 127.0.0.1 -p "543$1" -U postgres -Atqc "$2"; }
leader_key() { etcdctl get /service/demo/leader -w json | jq -ce '.kvs[0] | select(.) | [.value, .create_revision]'; }
primary_state() { echo "$(leader_key) $(sql 1 'select pg_postmaster_start_time(), pg_is_in_recovery()')"; }

start_patroni 1
primary=$!
eventually 'leader_key && sql 1 "create table orders as select 1 as id"'
start_patroni 2
eventually 'sql 2 "table orders"'
before=$(primary_state)

apply 'etcd: {}, image: "quorate:next"'
equal "$(status .stable.image)" quorate:next
kill -KILL "$(pid_of "$(status .leader)")"
# Once a new lease with Patroni's TTL has expired, Patroni must have renewed its own.
quorate kv put timer x --ttl 20 >/dev/null
eventually '(refused "does not exist" quorate kv get timer)'
equal "$(primary_state)" "$before"
echo "the primary was kept"

sql 1 'insert into orders values (2)'
eventually '[ "$(sql 2 "select count(*) from orders")" = 2 ]'
kill -KILL $primary "$(head -1 data1/postmaster.pid)"
eventually 'sql 2 "insert into orders values (3)"'
equal "$(sql 2 'select sum(id) from orders')" 6
equal "$(quorate kv get /service/demo/leader)" node2
echo "the replica took over"
trap - EXIT
