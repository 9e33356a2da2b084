# Sourced by the scenarios. applications.rs sets BROKERS, KAFKA (its jars) and CLIENTS (what fetch.sh got).
set -euo pipefail
HERE=$(dirname "$0")
JAVA="java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
export PYTHONPATH=$CLIENTS/python NODE_PATH=$CLIENTS/node_modules
trap 'echo "failed: $BASH_COMMAND" >&2; tail -n 20 ./*.log >&2' ERR
trap 'kill -9 $(jobs -p) 2>/dev/null || true' EXIT

tool() { $JAVA -cp "$KAFKA/*" "org.apache.kafka.tools.$1" --bootstrap-server "$BROKERS" "${@:2}" 2>>tools.log; }

# Repeats a command line until it succeeds, for up to three minutes.
eventually() {
  local deadline=$((SECONDS + 180))
  until eval "$1"; do
    [ $SECONDS -lt $deadline ] || { echo "never: $1" >&2; return 1; }
    sleep 1
  done
}

kill_broker() { touch kill; eventually '[ ! -e kill ]'; }
