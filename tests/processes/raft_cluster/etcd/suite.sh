# Runs an outside suite in its folder against $SERVER, and prints a line for each test.
set -eu
log=$1-$SERVER.log

# The clients' tests have this address built in.
on_localhost() {
  bash "$SOURCES/server.sh" bash -c '
    socat TCP-LISTEN:2379,bind=127.0.0.1,fork,reuseaddr,nodelay,backlog=100 "TCP:$ENDPOINT,nodelay" &
    etcdctl --command-timeout 60s endpoint health && eval "$0"' "$1" >"$log" 2>&1 || true
}

case $1 in
etcd3 | cacher)
  "./$1.test" -test.v -test.timeout 30m -test.run "$(cat "$1.pattern")" "${@:2}" >"$log" 2>&1 || true
  sed -nE 's/^ *--- (PASS|FAIL): ([^ ]+).*/\1ED \2/p' "$log"
  ;;
rust)
  TOKEN_SECONDS=2 on_localhost 'etcdctl user add root:rootpwd; etcdctl user grant-role root root
    for suite in client namespace; do timeout 600 ./$suite --test-threads 1; done'
  sed -nE 's/^test (.*) \.\.\. ok$/PASSED \1/p; s/^test (.*) \.\.\. FAILED$/FAILED \1/p' "$log"
  ;;
python)
  # Two tests pause a majority, which they look up by etcd's command line.
  shims=$(mktemp -d)
  printf '#!/bin/sh\necho $OTHER_PIDS | xargs -n 1\n' | install /dev/stdin "$shims/pgrep"
  PATH=$shims:$PATH NAME=pifpaf MEMBERS=3 TEST_ETCD_VERSION=v3.6 PYTHONPATH=python:etcd3 \
    on_localhost 'python3 -m pytest -v --tb=short --timeout 300 tests'
  sed -nE 's/^tests[^:]*::(.*) (PASSED|FAILED|ERROR) +\[.*/\2 \1/p' "$log" | sed 's/^ERROR/FAILED/'
  ;;
esac
