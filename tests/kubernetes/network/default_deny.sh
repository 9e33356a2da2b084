#!/usr/bin/env bash
# Every kind, with the settings of docs/operate/network-policy.md, in namespaces that deny both directions by default.
here=$(dirname "$0") NAMESPACE=default
root=$here/../../..
. "$here/../port_forwards/common.sh"
image=quorate.local/agnhost:2.56

# The JobQueue of this example is replaced below. Its rights and its tenant's namespace stay.
sed '1,/^---/d' "$root/examples/job-queue/pods.yaml" | kubectl apply -f -
for namespace in default team quorate-system; do
  kubectl -n $namespace apply -f - <<<'{"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
    "metadata": {"name": "default-deny"}, "spec": {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]}}'
done
helm -n quorate-system upgrade quorate "$root/charts/quorate" --reuse-values \
  --set networkPolicy.restrictEgress=true,prometheus=
# Established connections outlive a policy.
kubectl -n quorate-system delete pods -l app.kubernetes.io/name=quorate-operator
kubectl -n quorate-system rollout status deployment/quorate-operator
helm -n quorate-system test quorate
eventually kubectl apply -f "$here/neighbours.yaml"

# apply KIND NAME FIELDS
apply() {
  $k apply -f - <<EOF
apiVersion: quorate.dev/v1alpha1
kind: $1
metadata: { name: $2 }
spec: { resources: { requests: { cpu: 10m, memory: 256Mi } }, $3 }
EOF
  resources+=("$1/$2")
}
listed='{ podSelector: { matchLabels: { run: client } } }'
processor='{ podSelector: { matchLabels: { app.kubernetes.io/name: stream-processor, app.kubernetes.io/instance: demo } } }'
policy="networkPolicy: { egress: [], clients: [$listed] }"
s3='s3: { bucket: backups, endpoint: "http://s3.storage.svc:9000", secretName: s3 }'
backup="backup: { $s3 }"
table() {
  echo "CREATE TABLE $1 (word STRING) WITH ('connector' = 'kafka', 'topic' = '$1', 'format' = 'json'${2:-});"
}
sql="$(table words ", 'scan.startup.mode' = 'earliest-offset'") $(table loud) INSERT INTO loud SELECT UPPER(word) FROM words;"

apply RaftCluster demo "$insecure, $policy, $backup, members: 3, etcd: {}"
apply KvStore demo "$insecure, $policy, $backup, replicas: 3"
apply Cache demo "$insecure, $policy, $backup, memory: 32Mi"
apply Cache sharded "$insecure, $policy, memory: 32Mi, mode: Cluster, shards: 3, replicas: 0"
apply RateLimiter demo "$insecure, $policy, mode: Cluster, replicas: 3, rules: [{ name: all, by: [user], limit: 1, unit: Hour }]"
apply GeoStore demo "$insecure, $policy, $backup, replicas: 1, regions: [{ name: eu }, { name: us }]"
apply CommitLog demo "$insecure, networkPolicy: { egress: [], clients: [$listed, $processor] }, $backup, brokers: 3"
apply StreamProcessor demo "$insecure, $policy, $backup, replicas: 3, commitLog: { name: demo }, sql: \"$sql\""
apply JobQueue demo "tls: { clients: Plaintext }, $policy, $backup, replicas: 3, tenants: [{ name: team, namespace: team }],
  workerPools: [{ name: worker, minReplicas: 1, capacity: { cpu: '1', memory: 256Mi } }]"
apply WebApp demo "image: '$image', command: [/agnhost, netexec, --udp-port=-1], port: 8080, replicas: 1,
  uses: [{ kind: Cache, name: demo }], security: { runAsUser: 65532, networkPolicy: strict, clients: [$listed] }"
$q wait "${resources[@]}" --for condition=Ready --timeout 500s

# prints PATTERN SCRIPT: the script runs in the listed client.
prints() {
  $k exec client -- timeout 30 sh -c "$2" >printed && grep -- "$1" printed
}
# endpoint KIND/NAME ORDINAL
endpoint() {
  $k get "$1" -o jsonpath="{.status.endpoints.client[$2]}"
}
word=word$RANDOM

echo '== A listed client uses each kind, and the members reach each other'
eventually prints $word "curl -fsS -X PUT -d $word demo-rcl-client:7070/kv/key && curl -fsS demo-rcl-client:7070/kv/key"
eventually prints $word "curl -fsS -X PUT -d $word $(endpoint kvstore/demo 0)/kv/key && curl -fsS $(endpoint kvstore/demo 1)/kv/key"
eventually prints OKOKOK "for key in a b c; do redis-cli -c -u $(endpoint cache/sharded 0) set \$key 1; done | tr -d '\n'"
check="curl -sS -d '{\"descriptor\": {\"user\": \"$word\"}}'"
prints '"allowed":true' "$check $(endpoint ratelimiter/demo 0)/api/v1/check"
prints quota-exceeded "$check $(endpoint ratelimiter/demo 1)/api/v1/check"
eventually prints OK "redis-cli -h demo-geo-eu-client set key $word"
eventually prints $word 'redis-cli -h demo-geo-us-client get key'
broker=$(endpoint commitlog/demo 0)
eventually prints sent "echo '{\"word\": \"$word\"}' | kcat -b ${broker#*//} -P -t words && echo sent"
eventually prints ${word^^} "kcat -b ${broker#*//} -C -e -q -t loud"
eventually prints lastCheckpoint "curl -fsS $(endpoint streamprocessor/demo 0)/v1/job"
eventually prints PONG "curl -fsS --data-urlencode 'cmd=redis-cli -u \$REDIS_URL ping' $(endpoint webapp/demo 0)/shell"
eventually prints 401 "curl -sS $(endpoint jobqueue/demo 0)/openapi.json" # it has no token

echo '== Jobs move files, on a worker and in a Pod'
echo $word >input
for placement in '' --image=$image; do
  job=$($q jobs submit -d $placement --cpu 10m -i input --outputs copy -- cp input copy)
  $q jobs wait "$job"
  $q jobs download "$job" --to "result-$job"
  cmp input "result-$job/copy"
done

echo '== Backups reach S3 in another namespace, and one is restored'
for kind in kvstore cache geostore commitlog streamprocessor jobqueue raftcluster; do
  name=$($q backup create $kind/demo)
done
apply RaftCluster copy "$insecure, $policy, members: 1, restoreFrom: { name: '$name', $s3 }"
eventually prints $word 'curl -fsS copy-rcl-client:7070/kv/key'

echo '== Other connections are dropped'
$k get pods -l app.kubernetes.io/instance -o go-template='{{range $pod := .items}}{{range .spec.containers}}{{range .ports -}}
  {{$pod.metadata.name}} {{.name}} {{$pod.status.podIP}}:{{.containerPort}}{{"\n"}}{{end}}{{end}}{{end}}' >ports
grep -E ' (peer|bus|admin|agent) ' ports >internal-ports

# is_dropped NAMESPACE POD FILE: a closed port would answer REFUSED, so only a policy gives TIMEOUT.
is_dropped() {
  kubectl -n "$1" exec "$2" -- /agnhost connect --timeout 10s s3.storage.svc:9000
  kubectl -n "$1" exec -i "$2" -- sh -c 'while read -r pod port address; do
    echo "$pod:$port $(/agnhost connect --timeout 5s $address 2>&1)" &
  done; wait' <"$3" >results
  if grep -v ' TIMEOUT$' results; then return 1; fi
  [ "$(wc -l <results)" -eq "$(wc -l <"$3")" ]
  echo "$1/$2 reaches none of $(wc -l <results) ports"
}
is_dropped default unlisted ports
is_dropped storage s3 ports
is_dropped default client internal-ports

[[ $($q net explain client demo-rcl-0:7070) == allowed* ]]
[[ $($q net explain client demo-rcl-0:admin) == denied* ]]
[[ $($q net explain unlisted demo-rcl-0:7070) == denied* ]]

echo '== A postStart hook reaches an isolated pod on another node'
node=$($k get pod demo-che-0 -o jsonpath='{.spec.nodeName}')
$k apply -f - <<EOF
apiVersion: v1
kind: Pod
metadata: { name: hook, labels: { run: client } }
spec:
  nodeName: node$((${node#node} % 3 + 1))
  containers:
    - name: main
      image: $image
      lifecycle: { postStart: { exec: { command: [redis-cli, -u, "$(endpoint cache/demo 0)", ping] } } }
EOF
is_ready hook
