#!/usr/bin/env bash
# On a cluster without IPv4, the shop serves with its six stores, and so do the other kinds and modes.
here=$(dirname "$0")
. "$here/common.sh"
shop=$root/examples/shop

echo '== The shop and its stores become Ready'
small='resources: { requests: { cpu: 10m, memory: 256Mi } }'
sed "s/^spec:\$/&\n  $small/" "$shop/deploy/base/stores.yaml" | $k apply -f -
sed "s|^spec:\$|&\n  $small\n  image: $SHOP_IMAGE\n  service: { type: NodePort }|" "$shop/deploy/base/shop.yaml" | $k apply -f -
wait_ready webapp/shop streamprocessor/totals jobqueue/invoices
if $k get pods,services -o jsonpath='{..podIPs[*].ip} {..clusterIPs[*]}' | grep -F .; then exit 1; fi

echo "== A customer orders through a node's port (at $SECONDS s)"
node=$(kubectl get node node1 -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}')
url="http://[$node]:$($k get service shop-web -o jsonpath='{.spec.ports[0].nodePort}')"
export no_proxy='*'
eventually curl -fsS -m 10 "$url/readyz"
"$shop/smoke-test" "$url"

echo "== The CLI reaches the pods (at $SECONDS s)"
$q status webapp/shop | tee printed
grep -q '2 of 2 pods are ready' printed
if grep 'NOT REACHED' printed; then exit 1; fi
$q kafka --of events tail orders | grep coffee
$q connect cache/sessions -- redis-cli ping | grep PONG
$q connect kvstore/orders -- sh -c 'curl -fsS -X PUT -d hello $QUORATE_URL/kv/key'
$q kv --of kvstore/orders get key | grep hello
$k delete webapp shop

echo "== Members replicate, and redirect their clients (at $SECONDS s)"
apply RaftCluster demo "$insecure, members: 3, etcd: {}"
apply GeoStore demo "$insecure, replicas: 1, regions: [{ name: eu }, { name: us }]"
apply Cache sharded "$insecure, memory: 32Mi, mode: Cluster, shards: 3, replicas: 0"
apply Cache replicated "$insecure, memory: 32Mi, mode: Replicated, replicas: 2, replication: { acknowledge: Replica }"
apply RateLimiter demo "$insecure, mode: Cluster, replicas: 3, rules: [{ name: all, by: [user], limit: 1, unit: Hour }]"
apply CommitLog demo "$insecure, brokers: 3"
$k apply -f - <<END
apiVersion: v1
kind: Pod
metadata: { name: client }
spec:
  securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
  containers:
    - name: main
      image: quorate.local/clients:dev
      command: [sleep, "3600"]
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
END
wait_ready raftcluster/demo geostore/demo cache/sharded cache/replicated ratelimiter/demo commitlog/demo
eventually is_ready client

# prints PATTERN SCRIPT: the script runs in the client.
prints() {
  $k exec client -- timeout 30 sh -c "$2" >printed && grep -- "$1" printed
}
# endpoint KIND/NAME ORDINAL
endpoint() {
  $k get "$1" -o jsonpath="{.status.endpoints.client[$2]}"
}
eventually prints hello 'curl -fsS -X PUT -d hello demo-rcl-client:7070/kv/key && curl -fsS demo-rcl-client:7070/kv/key'
eventually prints OK 'redis-cli -h demo-geo-eu-client set key hello'
eventually prints hello 'redis-cli -h demo-geo-us-client get key'
eventually prints OKOKOK "for key in a b c; do redis-cli -c -h sharded-che-client set \$key 1; done | tr -d '\n'"
eventually prints OK 'redis-cli -h replicated-che-client set key hello'
check="curl -sS -d '{\"descriptor\": {\"user\": \"ada\"}}'"
prints '"allowed":true' "$check $(endpoint ratelimiter/demo 0)/api/v1/check"
prints quota-exceeded "$check $(endpoint ratelimiter/demo 1)/api/v1/check"
eventually prints sent 'echo hello | kcat -b demo-clg-client -P -t words && echo sent'

echo "== The data survives the loss of each leader (at $SECONDS s)"
kill_pod "$($k get raftcluster demo -o jsonpath='{.status.leader}')"
kill_pod "$($k get cache replicated -o jsonpath='{.status.primary}')"
kill_pod demo-clg-0
eventually prints hello 'curl -fsS demo-rcl-client:7070/kv/key'
eventually prints hello 'redis-cli -h replicated-che-client get key'
eventually prints hello 'kcat -b demo-clg-client -C -e -q -t words'
for store in raftcluster/demo cache/replicated commitlog/demo; do
  wait_ready $store
  eventually has $store '.status.conditions[?(@.type=="Degraded")].status' False
done
