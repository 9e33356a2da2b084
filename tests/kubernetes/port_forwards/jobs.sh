create JobQueue 'replicas: 3, tenants: [{ name: a }, { name: b }],
  workerPools: [{ name: worker, shared: true, minReplicas: 1, capacity: { cpu: "1", memory: 256Mi } }]'

mkdir -p project/.venv
ln -s /bin/sh project/.venv/python
head -c 50000000 /dev/urandom >project/data
fails_with --exclude $q jobs submit -i project -- true
job=$($q jobs submit -d -i project --exclude .venv --outputs copy -- cp project/data copy)
$q jobs wait "$job"
$q jobs download "$job" --to result
cmp project/data result/copy

# A Role limits a user to one tenant.
create_user jobs
grant list jobqueues,pods
grant get configmaps
grant get,create pods/portforward
grant get secrets --resource-name fwd-job-tenant-b
eventually $as_user jobs get --tenant b
fails_with 'get secrets' $as_user jobs get --admin

# An attached job outlives every scheduler.
$q jobs submit -- sh -c 'for n in $(seq 60); do echo $n; sleep 1; done' >printed &
submit=$!
eventually test -s printed
for ordinal in 0 1 2; do
  kill_pod fwd-job-$ordinal
  $q jobs top
  eventually is_ready fwd-job-$ordinal
done
wait $submit
seq 60 | cmp - printed
$k delete jobqueue fwd
