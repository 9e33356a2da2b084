#!/usr/bin/env bash
# A quota refuses volume sizes, which are then taken back. Labels reach claims that exist.
here=$(dirname "$0")
. "$here/common.sh"
db=raftcluster/db claim=pvc/data-db-rcl-0 set=statefulset/db-rcl
template='.spec.volumeClaimTemplates[0]'
$k create quota storage --hard requests.storage=5Gi
eventually has quota/storage '.status.hard.requests\.storage' 5Gi

echo '== A size that is refused at creation'
apply RaftCluster db 'members: 1, storage: { size: 400Gi }'
eventually has $db .status.storageSize 0
set_spec $db '{"storage": {"size": "1Gi"}}'
wait_ready $db
pod=$($k get pod db-rcl-0 -o jsonpath='{.metadata.uid}')

echo '== An expansion that is refused is reverted, or corrected'
for size in 1Gi 2Gi; do
  set_spec $db '{"storage": {"size": "400Gi"}}'
  eventually is_degraded $db RequestDenied
  set_spec $db "{\"storage\": {\"size\": \"$size\"}}"
  eventually has $set "$template.spec.resources.requests.storage" $size
  wait_ready $db
  has $claim .status.capacity.storage $size
done
has pod/db-rcl-0 .metadata.uid "$pod"

echo '== A volume cannot shrink'
eventually has $db .status.storageSize 2Gi
fails_with 'storage.size can only grow' set_spec $db '{"storage": {"size": "1Gi"}}'

echo '== A label is added, changed and removed'
for team in '"red"' '"blue"' null; do
  set_spec $db "{\"inheritedMetadata\": {\"labels\": {\"team\": $team}}}"
  expected=${team//\"/}
  expected=${expected#null}
  eventually has $set "$template.metadata.labels.team" "$expected"
  for object in $claim $set pod/db-rcl-0 service/db-rcl-client secret/db-rcl-{tls,auth,binding} configmap/db-rcl-ca; do
    eventually has "$object" .metadata.labels.team "$expected"
  done
  wait_ready $db
done
