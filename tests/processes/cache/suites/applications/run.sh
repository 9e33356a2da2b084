# Runs every application against the server at $HOST:$PORT, in the folder that install.sh has filled.
set -eu
sources=$(dirname "$0")
PYTHONPATH="python:$sources" timeout 120 python3 -B -c 'import libraries; libraries.main()'
NODE_PATH=node_modules timeout 60 node "$sources/libraries.js"
cp "$sources/rueidis.go" .
timeout 300 go run rueidis.go
timeout 60 php "$sources/laravel.php"
timeout 180 java -XX:TieredStopAtLevel=1 -cp 'jars/*' "$sources/Libraries.java"

exporter/usr/bin/prometheus-redis-exporter -redis.addr "redis://$HOST:$PORT" -web.listen-address "$HOST:9121" >&2 &
trap "kill $!" EXIT
metrics=$(curl -s --retry 10 --retry-connrefused "http://$HOST:9121/metrics")
grep -E '^redis_(up|exporter_last_scrape_error|connected_slaves)\b' <<<"$metrics"
for name in 'commands_total{cmd="evalsha"}' 'commands_duration_seconds_total{cmd="get"}' 'db_keys{db="db0"}' connected_clients \
  cpu_user_seconds_total net_input_bytes_total net_output_bytes_total memory_used_bytes memory_used_rss_bytes; do
  awk -v name="redis_$name" '$1 == name && $2 > 0 { print name " is positive" }' <<<"$metrics"
done
