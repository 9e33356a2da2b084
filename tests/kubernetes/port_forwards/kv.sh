$k create secret generic password --from-literal password=swordfish
create RaftCluster 'members: 3, etcd: {}, auth: { secretName: password }'

head -c 900000 /dev/urandom >value
revision=$($q kv put large <value)
$q kv get large | cmp - value
$q connect raftcluster/fwd -- sh -c 'curl -fsS $ETCDCTL_ENDPOINTS/v3/auth/authenticate \
  -d "{\"name\": \"$ETCDCTL_USER\", \"password\": \"$ETCDCTL_PASSWORD\"}"' | grep '"token"' >/dev/null

# Each refusal names the next permission. With the password given, no Secret is needed.
create_user kv
fails_with 'list raftclusters' $as_user kv list
grant list raftclusters,pods
eventually fails_with 'QUORATE_KV_PASSWORD.*get secrets' $as_user kv list
with_password="env QUORATE_KV_PASSWORD=swordfish $as_user"
fails_with 'get configmaps' $with_password kv list
grant get configmaps
eventually fails_with 'get and create pods/portforward' $with_password kv list
grant get,create pods/portforward
eventually $with_password kv put small 1

# A watch outlives every pod that existed at its start.
$q kv watch counter --from "$revision" >watched &
for ordinal in 0 1 2; do
  kill_pod fwd-rcl-$ordinal
  $q kv put counter $ordinal
  eventually is_ready fwd-rcl-$ordinal
done
eventually grep -q 'counter.2' watched
cut -f4 watched | cmp - <(seq 0 2)
$k delete raftcluster fwd
