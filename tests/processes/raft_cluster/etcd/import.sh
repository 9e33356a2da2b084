# Imports an etcd with TLS and a password while it is written to, and both sides lose a process.
. "$SOURCES/common.sh"
cd "$work"
new_key=(-x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)
openssl req "${new_key[@]}" -subj /CN=ca -keyout ca.key -out ca.crt 2>/dev/null
openssl req "${new_key[@]}" -subj /CN=etcd -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key \
  -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE 2>/dev/null
url=https://127.0.0.1:2379
start_source() {
  etcd --{listen,advertise}-client-urls=$url --cert-file tls.crt --key-file tls.key \
    --trusted-ca-file ca.crt --client-cert-auth --bcrypt-cost 4 >>etcd.log 2>&1 &
  source_pid=$!
  eventually 'old get any'
}
old() { ETCDCTL_ENDPOINTS=$url etcdctl --cacert ca.crt --cert tls.crt --key tls.key --user root:secret "$@"; }
import=(env ETCDCTL_PASSWORD=secret quorate kv import --from $url --from-ca ca.crt --from-cert tls.crt
  --from-key tls.key --from-user root)
grant() { old lease grant "$1" | cut -d' ' -f2; }
dump() { "$@" get --prefix '' -w json | jq -c '.header.revision, .kvs[]' | cksum; }

up 'etcd: {}'
refused 'cannot read etcd' "${import[@]}"
start_source
{
  old user add root:secret
  old user grant-role root root
  old auth enable
  for batch in {1..10}; do printf '\n%s\n\n\n' "$(seq -f "put key/$batch/%g value" 100)" | old txn; done
  for key in {1..3}; do head -c 1400000 /dev/urandom | old put "large/$key"; done
  held=$(grant 3600) revoked=$(grant 3600) unused=$(grant 7200)
  old put held x --lease "$held"
  old put revoked x --lease "$revoked"
} >/dev/null 2>&1
refused 'authentication failed' "${import[@]/=secret/=wrong}"

"${import[@]}" --idle 3600 2>interrupted.log &
eventually 'grep "copied 1005 keys" interrupted.log'
kill $!
refused import etcdctl put early x
old del --prefix key/1/ >/dev/null

(while [ ! -e stop ]; do old put counter $RANDOM || true; sleep 0.2; done) >/dev/null 2>&1 &
writer=$!
"${import[@]}" >revision 2>import.log &
importer=$!
eventually 'grep copied import.log'
kill -KILL "$(pid_of "$(status .leader)")" $source_pid
start_source
{
  old del --prefix key/2/
  old lease revoke "$revoked"
  old put late x --lease "$(grant 3600)"
} >/dev/null
touch stop
wait $writer
# A pause of the writers does not end the import.
sleep 2
old put after-pause x >/dev/null
kill $importer
wait $importer || fail "$(cat import.log)"

revision=$(cat revision)
equal "$(dump etcdctl)" "$(dump old)"
eventually '[ "$(etcdctl lease list | sort)" = "$(old lease list | sort)" ]'
etcdctl lease timetolive "$unused" | grep -F 'TTL(7200s)'
refused compacted etcdctl get held --rev $((revision - 1))
refused compacted timeout 60 etcdctl watch held --rev $((revision - 1))
equal "$(quorate kv put next x)" $((revision + 1))
etcdctl lease revoke "$held"
refused 'does not exist' quorate kv get held
refused empty "${import[@]}"
