# A cluster of the member binary $RELEASED, which has no history, gains it in a rolling upgrade.
. "$SOURCES/common.sh"
up 'image: "quorate:old"' --image "quorate:old=$RELEASED"
snapshot() {
  quorate kv list key -o json | jq -c '[.key, .value, .revision, .createRevision, .version]'
  curl -fsS -w '%header{etag}' "$(status '.endpoints.client[0]')/kv/key1"
}
for key in key1 key2 key1; do revision=$(quorate kv put $key old); done
before=$(snapshot)

# Each write is conditional on the one before it, and any failure ends the loop.
(
  last=0
  while [ ! -e "$work/stop" ]; do last=$(quorate kv put counter x --if-revision "$last"); sleep 0.1; done
) &
writer=$!
apply 'image: "quorate:new", etcd: {}'
eventually 'etcdctl lease grant 60'
touch "$work/stop"
wait $writer

equal "$(snapshot)" "$before"
equal "$(etcdctl get key1 -w json | jq -c '.kvs[0] | [.mod_revision, .version]')" "[$revision,2]"
refused compacted etcdctl get key1 --rev $((revision - 1))
changed=$(quorate kv put key1 new --if-revision "$revision")

quorate down >/dev/null
up 'image: "quorate:new", etcd: {}'
eventually 'etcdctl endpoint health'
equal "$(etcdctl get key1 --rev $((changed - 1)) --print-value-only)" old
etcdctl watch key1 --rev "$changed" --prev-kv >"$work/etcd" &
quorate kv watch key1 --from "$changed" >"$work/kv" &
eventually '[ "$(xargs <"$work/etcd"), $(xargs <"$work/kv")" = "PUT key1 old key1 new, $changed put key1 new" ]'

apply 'image: "quorate:new", etcd: {}, history: {retentionMs: 1000}'
eventually '(refused compacted etcdctl get key1 --rev $((changed - 1)))'
