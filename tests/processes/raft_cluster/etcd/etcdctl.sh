# etcdctl's commands on three members, through a restart and the loss of quorum.
. "$SOURCES/common.sh"
cd "$work"
up 'members: 3, etcd: {}'
urls=(${ETCDCTL_ENDPOINTS//,/ })
at() { ETCDCTL_ENDPOINTS=${urls[$1]} etcdctl "${@:2}"; }

etcdctl put a 1
equal "$(printf 'value("a") = "1"\n\nput a 2\n\n\n' | etcdctl txn | xargs)" 'SUCCESS OK'
equal "$(etcdctl lock mutex echo held)" held
lease=$(etcdctl lease grant 600 | cut -d' ' -f2)
etcdctl put leased x --lease "$lease"
etcdctl lease keep-alive --once "$lease"
for key in 1 2 3; do head -c 1500000 /dev/urandom | tee -a large | etcdctl put large/$key; done
check_large() { etcdctl get large/ --prefix -w json "$@" | jq -r '.kvs[].value' | base64 -d | cmp - large; }
check_large
check_large --sort-by MODIFY
head -c 5000000 /dev/zero | refused 'request is too large' etcdctl --max-request-bytes 9000000 put huge

etcdctl endpoint health --cluster
etcdctl defrag
equal "$(etcdctl endpoint hashkv -w json | jq 'map(.HashKV.hash) | unique | length')" 1
refused 'quorate scale raftcluster/demo' etcdctl member remove 1
follower=$(etcdctl endpoint status | awk -F', ' '$9 == "false" { id = $2 } END { print id }')
etcdctl move-leader "$follower"
eventually "etcdctl endpoint status | grep '$follower.*true'"
at 0 snapshot save snapshot.tar

# A watch on one member sees each write of a rolling restart once.
at 0 watch counter --rev 1 >watched &
quorate rollout restart raftcluster/$name
wait_ready &
count=0
while kill -0 $! 2>/dev/null; do
  etcdctl --command-timeout 1m put counter $((++count)) >/dev/null
  sleep 0.1
done
wait $!
eventually "grep -x $count watched"
equal "$(grep -x '[0-9]*' watched)" "$(seq $count)"

# Without a quorum, a stream that requires a leader ends, and serializable reads work.
curl -sN -H 'Grpc-Metadata-Hasleader: true' "${urls[0]}/v3/watch" -d '{"create_request": {"key": "YQ=="}}' >ended &
eventually 'grep created ended'
others=("$(pid_of $name-rcl-1)" "$(pid_of $name-rcl-2)")
kill -STOP "${others[@]}"
eventually 'grep "etcdserver: no leader" ended'
equal "$(at 0 get a --consistency s --print-value-only)" 2
at 0 endpoint status | grep 'no leader'
kill -CONT "${others[@]}"
quorate delete raftcluster $name

# A snapshot is a backup.
backups=$QUORATE_STATE_DIR/volumes/default/backups name=restored
mkdir -p "$backups"
tar -xf snapshot.tar -C "$backups"
quorate backup verify "$backups" snapshot
apply 'members: 1, etcd: {}, restoreFrom: {name: snapshot, volume: {claimName: backups}}'
check_large
etcdctl lease timetolive "$lease" --keys | grep leased
