#!/usr/bin/env bash
# Prints what redis_exporter reports about a key, from the first server that holds it.
set -eu
redis-cli -u "redis://$1/5" SET exported value EX 1000
listen=${1%:*}:9121
exporter/usr/bin/prometheus-redis-exporter -redis.addr "redis://$1" -web.listen-address "$listen" >&2 &
trap 'kill $!' EXIT
for _ in $(seq 100); do
  for address; do
    metrics=$(curl -s "http://$listen/scrape?target=$address&check-single-keys=db5=exported") || continue
    if grep -qF 'redis_db_keys{db="db5"} 1' <<<"$metrics"; then
      grep -E '^redis_(up |exporter_last_scrape_error|(db_keys|key_size).*"db5")' <<<"$metrics"
      grep -oE '^redis_((connected|blocked)_clients|memory_used_bytes|commands_processed_total|uptime_in_seconds) ' <<<"$metrics"
      exit
    fi
  done
  sleep 0.1
done
exit 1
