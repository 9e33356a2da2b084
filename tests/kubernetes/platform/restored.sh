#!/usr/bin/env bash
# Claims, Secrets and resources come back without owner references, as Velero restores them.
here=$(dirname "$0")
. "$here/common.sh"
resources=(raftcluster/config cache/pages commitlog/events jobqueue/batch webapp/shop)
generated=app.kubernetes.io/managed-by=quorate

$k create secret generic password --from-literal password=first
$k create secret generic users --from-literal admin=swordfish
apply RaftCluster config "members: 1, auth: { secretName: password }"
apply Cache pages 'memory: 32Mi, auth: { secretName: password }'
apply CommitLog events "brokers: 1, auth: { usersSecretName: users, superUsers: ['User:admin'] }"
apply JobQueue batch "replicas: 1, tenants: [{ name: a }]"
apply WebApp shop 'image: "quorate.local/quorate:dev", command: [busybox, httpd, -f, -p, "8080"], replicas: 1,
  uses: [{ kind: CommitLog, name: events, access: { write: [orders] } }]'
wait_ready "${resources[@]}"
$q kv put greeting hello

# The content of the generated Secrets. That of an overlap has a timestamp.
contents() {
  $k get secrets -l $generated -o jsonpath='{range .items[*]}{.metadata.name} {.data}{"\n"}{end}' | grep -v '^[^ ]*overlap'
}
# save FILE OBJECTS...
save() {
  $k get "${@:2}" -o json | kubectl patch --local -f - --type merge -o json \
    -p '{"metadata": {"ownerReferences": null, "uid": null, "resourceVersion": null}, "status": null}' >"$1"
}
is_gone() {
  [ -z "$($k get statefulsets,deployments,pods,services -l $generated -o name)" ]
}
# The credentials of retained claims have no owner, so that they outlive their resource.
are_owned() {
  has secret/config-rcl-binding '.metadata.ownerReferences[0].kind' RaftCluster &&
    has secret/webapp.shop.events-clg-user '.metadata.ownerReferences[0].name' shop &&
    has secret/config-rcl-tls .metadata.ownerReferences '' &&
    has secret/batch-job-tenant-a .metadata.ownerReferences ''
}

eventually $k get secret config-rcl-binding pages-che-binding events-clg-binding batch-job-binding
contents >before
grep -q '^batch-job-tenant-a ' before
grep -q '^webapp.shop.events-clg-user ' before
save secrets.json secrets -l $generated
save resources.json "${resources[@]}"
$k delete "${resources[@]}"
eventually is_gone
$k get secret config-rcl-tls batch-job-tenant-a
$k delete secrets -l $generated

echo '== The CAs, tokens and generated users stay'
$k create -f secrets.json
$k create -f resources.json
wait_ready "${resources[@]}"
eventually are_owned
contents | cmp -s - before
[ "$($q kv get greeting)" = hello ]

echo '== The bindings follow a new password'
$k patch secret password -p '{"stringData": {"password": "second"}}'
for binding in config-rcl-binding pages-che-binding; do
  eventually has secret/$binding .data.password "$(printf second | base64)"
done

echo '== A foreign Secret is not taken over'
$k create secret generic other-rcl-tls --from-literal key=value
apply RaftCluster other 'members: 1'
eventually is_degraded raftcluster/other ForeignObject
has secret/other-rcl-tls .metadata.ownerReferences ''
