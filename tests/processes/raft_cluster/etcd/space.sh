# A full disk raises NOSPACE. Deleting keys frees it and clears the alarm, with no other command.
. "$SOURCES/common.sh"
volumes=$QUORATE_STATE_DIR/volumes
up 'members: 1, etcd: {}'
quorate down >/dev/null
mv "$volumes" "$work/created"
mount --mkdir -t tmpfs -o size=512m tmpfs "$volumes"
cp -aT "$work/created" "$volumes"
up 'members: 1, etcd: {}'
used_mib() { du -sm "$volumes"/*/*/state | cut -f1; }

head -c 1000000 /dev/urandom >"$work/value"
url=$(status '.endpoints.client[0]') round=0
eventually 'curl -fsS --fail-early -XPUT --data-binary "@$work/value" "$url/kv/large/$((++round))/[1-600]"
  etcdctl alarm list | grep NOSPACE && (refused "database space exceeded" etcdctl put small x)'
full=$(used_mib)
((full > 100)) || fail "the disk was full with $full MiB of data"
etcdctl del --prefix large/ --command-timeout 60s
eventually '(($(used_mib) < full / 4)) && [ -z "$(etcdctl alarm list)" ] && etcdctl put small x'
echo "the state shrank from $full MiB to $(used_mib) MiB"
