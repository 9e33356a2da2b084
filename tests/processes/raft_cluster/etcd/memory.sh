# Stopped watchers and huge ranges do not cost memory in proportion to the data.
. "$SOURCES/common.sh"
up 'members: 1, etcd: {}, history: {maxBytes: 0}'
member=$(pid_of demo-rcl-0) watchers=() readers=()
peak_mib() { awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/$member/status"; }
head -c 500000 /dev/zero | tr '\0' x >"$work/value"
write() { curl -fsS --retry 5 -XPUT --data-binary "@$work/value" "$(status '.endpoints.client[0]')/kv/$1/[1-800]"; }
check_growth() {
  echo "$1: the peak grew from $baseline MiB to $(peak_mib) MiB"
  (($(peak_mib) - baseline < 200)) || fail "that is more than half of one copy of the data"
  baseline=$(peak_mib)
}
# This fills the caches and write buffers.
write unwatched >/dev/null
baseline=$(peak_mib)

revision=$(quorate kv put watched/0 x)
for index in 0 1 2; do
  etcdctl watch --prefix watched/ --rev "$revision" > >(grep --line-buffered ^watched/ >"$work/seen$index") &
  watchers+=($!)
  eventually "test -s $work/seen$index"
done
kill -STOP "${watchers[@]}"
write watched >/dev/null
check_growth "3 stopped watchers of 400 MB"
kill -CONT "${watchers[0]}"
eventually 'seq -f watched/%g 0 800 | cmp - "$work/seen0"'

for _ in 1 2 3; do
  (equal "$(etcdctl get --prefix unwatched/ --command-timeout 5m | grep -c ^unwatched/)" 800) &
  readers+=($!)
done
for reader in "${readers[@]}"; do wait "$reader"; done
check_growth "3 ranges of 400 MB"
