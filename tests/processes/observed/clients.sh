#!/usr/bin/env bash
# Sends requests of every SLO class to the example resources, until standard input is closed.
# The argument is the `quorate` binary.
set -euo pipefail
quorate=$1
trap 'kill $(jobs -p)' EXIT

# endpoint KIND NAME [PORT_NAME]: the URL of the first member.
endpoint() {
    "$quorate" get "$1" "$2" -o "jsonpath={.status.endpoints.${3:-client}[0]}"
}

# http PER_SECOND URL [OPTION...]: one curl repeats the request, because a process per request
# would starve the members and fire their latency alerts.
http() {
    curl -s --noproxy '*' --max-time 10 --rate "$1/s" "$2#[1-1000000]" "${@:3}" &
}

# Runs a command once a second, so each request has a new connection.
repeat() {
    while sleep 1; do timeout 10 sh -c "$1" 2>&1 || true; done &
}

raft=$(endpoint raftcluster demo)
# An alert needs ten failures, and each may take a whole request timeout.
for _ in 1 2 3; do
    http 5 "$raft/kv/greeting" -X PUT -d hello
    http 5 "$raft/kv/greeting"
done
http 2 "$(endpoint raftcluster demo etcd)/v3/kv/range" --json '{"key": "YQ=="}'

cache=$(endpoint cache demo)
repeat "printf 'set greeting hello\nget greeting\n' | redis-cli -u $cache"

http 2 "$(endpoint ratelimiter demo)/api/v1/check" \
    --json '{"descriptor": {"remote_address": "192.0.2.1"}}'

log=$(endpoint commitlog demo)
repeat "echo hello | kcat -b ${log#*://} -t greetings -P"

geo=$(endpoint geostore demo)
http 2 "$geo/v1/keys/visits/increment" --json '{"by": 1}'
http 2 "$geo/v1/keys/visits"

queue=$(endpoint jobqueue demo)
token=$("$quorate" get secret demo-job-tenant-default -o 'jsonpath={.data.token}' | base64 -d)
http 1 "$queue/api/v1/jobs" --oauth2-bearer "$token" --json '{"command": ["true"]}'
http 2 "$queue/api/v1/jobs/1" --oauth2-bearer "$token"

store=$(endpoint kvstore demo)
http 2 "$store/kv/greeting" -X PUT -d hello
http 2 "$store/kv/greeting"
http 2 "$(endpoint kvstore demo dynamodb)/" -d '{}' \
    -H x-amz-target:DynamoDB_20120810.ListTables -H content-type:application/x-amz-json-1.0

events=$(endpoint commitlog events)
order='{"customer": "ann", "amount": 1, "ordered_at": "%F %T"}'
repeat "date -u '+$order' | kcat -b ${events#*://} -t orders -P"
http 2 "$(endpoint streamprocessor demo)/v1/state/totals.aggregate?key=ann"

cat
