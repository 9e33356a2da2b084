#!/usr/bin/env bash
# The scenario of declarations.rs, against a running `quorate up`.
set -euo pipefail

apply() { echo "{apiVersion: quorate.dev/v1alpha1, kind: $1, metadata: {name: $2}, spec: {$3}}" | quorate apply -f -; }
ready() { quorate wait "$@" --for=condition=Ready --timeout=2m; }
field() { quorate get "$1" "$2" -o "jsonpath={$3}"; }
binding() { field secret shop-web.demo-clg.generated ".data.$1" | base64 -d; }
step() { echo "$SECONDS s: $1" >&2; }

expect() { # text, command...
  local printed
  printed=$("${@:2}" 2>&1) || true
  [[ $printed == *"$1"* ]] || { echo "${*:2}: expected $1, got $printed" >&2 && return 1; }
}

eventually() {
  local deadline=$((SECONDS + 60))
  until expect "$@" 2>/dev/null; do
    ((SECONDS < deadline)) || { expect "$@"; return; }
    sleep 1
  done
}

kafka() { # user:password, kcat's options...
  timeout 30 kcat -b "$broker:9092" -X security.protocol=sasl_ssl -X enable.ssl.certificate.verification=false \
    -X sasl.mechanism=SCRAM-SHA-512 -X "sasl.username=${1%:*}" -X "sasl.password=${1#*:}" "${@:2}"
}
produce() { echo '{"item": "tea"}' | kafka "$1" -P -t "$2" && echo written; }
http() { curl -sk -m 10 -w ' HTTP %{http_code}' -u "$1" "https://$broker:7070/$2" "${@:3}"; }
log() { apply CommitLog demo "brokers: 3, tls: {issuer: Operator}, auth: {usersSecretName: users, superUsers: ['User:admin']}, $1"; }
shop() {
  apply WebApp shop "replicas: 1, command: [sleep, '900'], readinessProbe: {exec: {command: ['true']}},
    uses: [{kind: CommitLog, name: demo, access: {$1}}]"
}

step "applications have their rights once they are Ready"
echo '{apiVersion: v1, kind: Secret, metadata: {name: users}, stringData: {admin: a, ada: b}}' | quorate apply -f -
log "declaredTopics: [{name: orders, partitions: 2}, {name: audit, partitions: 1, configs: {retention.ms: '777000'}}],
  users: [{name: ada, acls: [{resource: Topic, name: 'ord*', operations: [Read]}], quotas: {consumerByteRate: 100000}}]"
shop "write: [orders], read: [copies]"
table="(item STRING) WITH ('connector' = 'kafka', 'format' = 'json', 'topic' ="
apply StreamProcessor copy "replicas: 1, commitLog: {name: demo, generateUser: true}, sql: \"
  CREATE TABLE a $table 'orders', 'scan.startup.mode' = 'earliest-offset');
  CREATE TABLE b $table 'copies'); INSERT INTO b SELECT * FROM a;\""
ready commitlog/demo webapp/shop streamprocessor/copy
broker=$(field pod demo-clg-1 .status.podIP)
pods=$(field pod demo-clg-2 .metadata.uid)
app="$(binding username):$(binding password)"
expect written produce "$app" orders
for topic in orders copies; do
  KAFKA_PASSWORD=${app#*:} eventually retention.ms quorate kafka --user webapp/shop configs $topic
done
expect 'authorization failed' produce "$app" audit
expect 'HTTP 403' http "$app" topics/orders/records
eventually tea kafka "$app" -G shop -o beginning -c 1 copies
expect tea kafka ada:b -C -t orders -e
expect 'authorization failed' produce ada:b orders

step "drift is repaired and reported"
[ -z "$(field commitlog demo .status.declarations.lastRepair)" ]
expect 'HTTP 204' http admin:a topics/audit -X DELETE
eventually 'missing topic audit' field commitlog demo .status.declarations.lastRepair.message
expect 777000 http admin:a topics/audit

step "the binding's password works throughout its rotation"
echo '{apiVersion: v1, kind: Secret, metadata: {name: webapp.shop.demo-clg-user}, stringData: {token: rotated}}' | quorate apply -f -
try_binding() {
  local password
  password=$(binding password)
  expect 'HTTP 200' http "webapp/shop:$password" topics || touch refused
  echo "$password"
}
eventually rotated try_binding
[ ! -e refused ]
eventually 'HTTP 401' http "$app" topics
app=webapp/shop:rotated

step "a removed entry loses its rights, and keeps its records"
shop "write: [audit]"
log "declaredTopics: [{name: orders, partitions: 1}, {name: good}]"
ready commitlog/demo webapp/shop
expect 'partitions cannot be removed' field commitlog demo .status.conditions
expect written produce "$app" audit
eventually 'HTTP 200' http admin:a topics/good
eventually 'authorization failed' produce "$app" orders
eventually 'authorization failed' kafka ada:b -C -t orders -e
expect tea kafka admin:a -C -t orders -e

step "topics and users are deleted"
expect 'all their records: audit' log "deletedTopics: [audit]"
quorate delete webapp shop
ready commitlog/demo
expect 'HTTP 404' http admin:a topics/audit
eventually 'HTTP 401' http "$app" topics
expect tea kafka admin:a -C -t copies -e
expect "$pods" field pod demo-clg-2 .metadata.uid
step "no broker was restarted"
