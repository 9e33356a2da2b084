$k create secret generic console --from-literal password=swordfish
create RaftCluster 'members: 3, auth: { secretName: console }'
$q kv put '<b>key' value

# serve FLAGS...: starts a console, and sets $url and $tabs.
serve() {
  : >printed
  $q "$@" console >printed &
  eventually grep -q http printed
  url=$(grep -o 'http://.*' printed)
  tabs=${url}resources/$NAMESPACE/raftclusters/fwd
}
# shows URL PATTERN
shows() {
  curl -sS "$1" >page && grep -q -- "$2" page
}
# confirm FIELDS: posts the plan in `page`.
confirm() {
  local basis
  basis=$(grep -o 'name="basis" value="[^"]*' page | cut -d '"' -f 4 | sed 's/&quot;/"/g')
  curl -sS -H "Origin: ${url%/*/}" --data "$1" --data-urlencode "basis=$basis" "$tabs/action" >result
}

serve
eventually shows "${url}resources" '>fwd</a>'
eventually shows "$tabs/overview" 'id="leader">fwd-rcl-'
grep -q 'expires in' page
eventually shows "$tabs/overview" 'All <b>[0-9]'
[[ $(<page) != *'value="kill"'* ]]
shows "$tabs/action?do=kill&member=fwd-rcl-0" 'injects faults only under'
eventually shows "$tabs/keys" '&lt;b&gt;key'
shows "$tabs/logs?pod=fwd-rcl-1" 'Log of fwd-rcl-1'
shows "$tabs/events?pod=fwd-rcl-1" Scheduled

# The pages outlive the port-forwards that they reuse.
kill_pod fwd-rcl-0
eventually is_ready fwd-rcl-0
eventually shows "$tabs/overview" 'id="ready">3 of 3'
eventually shows "$tabs/keys" '&lt;b&gt;key'

# A plan is carried out once.
shows "$tabs/action?do=restart" 'fwd-rcl-[0-2] restarts'
confirm do=restart
grep -q 'id="done"' result
confirm do=restart
grep -q 'has changed since this plan was made' result
$q rollout status raftcluster/fwd --timeout 300s

# A Cache's keys are read with Redis commands, over TLS inside a port-forward.
create Cache 'memory: 64Mi, auth: { secretName: console }'
tabs=${url}resources/$NAMESPACE/caches/fwd
eventually shows "$tabs/keys" 'No key matches'
shows "$tabs/keys?match=a" 'No key matches'
$k delete cache fwd

# A kind's action goes to its members.
create JobQueue 'replicas: 1, tenants: [{ name: a }],
  workerPools: [{ name: worker, minReplicas: 1, capacity: { cpu: "1", memory: 256Mi } }]'
tabs=${url}resources/$NAMESPACE/jobqueues/fwd
job=$($q jobs submit -d --name sleeper -- sleep 600)
eventually shows "$tabs/action?do=cancel&job=$job" 'name="basis"'
confirm "do=cancel&job=$job"
eventually shows "$tabs/jobs?name=sleep" "Rerun job $job"
$k delete jobqueue fwd

# The console has only the rights of its user.
create_user console
grant get,list,watch raftclusters,pods
serve --kubeconfig user.yaml
eventually shows "${url}resources" '>fwd</a>'
eventually shows "$tabs/overview" 'missing permission: get and create pods/portforward'
shows "$tabs/keys" 'missing permission: get secrets'
shows "$tabs/action?do=restart" 'missing permission: patch raftclusters'
$k delete raftcluster fwd
