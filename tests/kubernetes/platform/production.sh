#!/usr/bin/env bash
# The manifests of examples/production serve in a namespace with `restricted`, a quota, a LimitRange,
# default-deny in both directions, and a policy that requires a label on every object.
here=$(dirname "$0")
. "$here/common.sh"
. "$here/manifests.sh"
backed_up=(raftcluster/config cache/sessions commitlog/events geostore/carts jobqueue/batch kvstore/orders streamprocessor/totals)
stores=("${backed_up[@]}" ratelimiter/limits)

kubectl label node node1 node2 topology.kubernetes.io/region=eu-central-1
kubectl label node node3 topology.kubernetes.io/region=us-east-1
eventually kubectl apply -f "$here/production.yaml"
$k create secret generic events-users --from-literal admin=swordfish --from-literal analyst=marlin
$k create secret generic s3-credentials --from-literal AWS_ACCESS_KEY_ID=test-key --from-literal AWS_SECRET_ACCESS_KEY=test-secret
. "$here/require_label.sh"

echo "== Every kind becomes Ready (at $SECONDS s)"
$k apply -f manifests
wait_ready "${stores[@]}" webapp/shop

echo "== A listed client uses each kind through its binding (at $SECONDS s)"
mounts='' volumes=''
for store in "${stores[@]}"; do
  mounts+="{ name: ${store#*/}, mountPath: /${store#*/} },"
  volumes+="{ name: ${store#*/}, secret: { secretName: $($k get "$store" -o jsonpath='{.status.binding.name}') } },"
done
$k apply -f - <<END
apiVersion: v1
kind: Pod
metadata: { name: client, labels: { app: shop, team: shop } }
spec:
  securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
  containers:
    - name: main
      image: $image
      command: [sleep, "3600"]
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
      volumeMounts: [$mounts]
  volumes: [$volumes]
END
eventually is_ready client

# prints PATTERN NAME SCRIPT: the script runs in the client, in the folder of that binding.
prints() {
  $k exec client -- timeout 30 sh -c "cd /$2
    http() { path=\$1; shift; curl -fsS --cacert ca.crt -H \"Authorization: Bearer \$(cat password)\" \"\$@\" \$(cat http-uri)\$path; }
    redis() { redis-cli --no-auth-warning --cacert ca.crt -u \$(cat redis-uri) \"\$@\"; }
    $3" >printed && grep -- "$1" printed
}
for name in config orders; do
  eventually prints hello $name 'http /kv/key -X PUT -d hello && http /kv/key'
done
for name in sessions carts; do
  eventually prints hello $name 'redis set key hello && redis get key'
done
eventually prints '"allowed":true' limits "http /api/v1/check -d '{\"descriptor\": {\"tenant\": \"a\"}}'"
eventually prints lastCheckpoint totals 'http /v1/job'
eventually prints shop-web config 'curl -fsS shop-web:8080/hostname'

echo '== The application reaches its stores'
app=$($k get pods -l app.kubernetes.io/name=web-app -o name | sed -n 1p)
$k exec "$app" -- timeout 60 sh -c 'redis-cli --no-auth-warning --cacert $REDIS_CA_FILE -u $REDIS_URL get key | grep hello &&
  echo "{\"customer\": \"a\", \"amount\": 1, \"ordered_at\": \"2026-01-01 00:00:00\"}" |
  kcat -P -t orders -b $KAFKA_BOOTSTRAP_SERVERS -X security.protocol=$KAFKA_SECURITY_PROTOCOL -X ssl.ca.location=$KAFKA_CA_FILE \
    -X sasl.mechanism=$KAFKA_SASL_MECHANISM -X sasl.username=$KAFKA_USERNAME -X sasl.password=$KAFKA_PASSWORD'

echo "== A job moves files through S3, and backups reach it (at $SECONDS s)"
echo hello >input
job=$($q jobs submit --tenant etl -d --cpu 10m -i input --outputs copy -- cp input copy)
$q jobs wait --tenant etl "$job"
$q jobs download --tenant etl "$job" --to result
cmp input result/copy
for store in "${backed_up[@]}"; do
  $q backup create "$store"
done

echo "== Nothing was refused (at $SECONDS s)"
# The WebApp's autoscaler has no metrics here.
for store in "${stores[@]}"; do
  eventually has "$store" '.status.conditions[?(@.type=="Degraded")].status' False
done
if $k get events | grep 'the label team is missing'; then exit 1; fi
if grep -s 'denied admission' gatekeeper.log | grep -v unlabelled; then exit 1; fi
