# Usage: cdc.sh ROOT: runs the example for change data capture in the current folder, whose `up` is empty.
set -euo pipefail
example=$1/examples/stream-processor/change-data-capture
free_port() { python3 -c 'import socket; s = socket.create_server(("127.0.0.1", 0)); print(s.getsockname()[1])'; }
PGPORT=$(free_port)
export PGHOST=127.0.0.1 PGPORT PGUSER=postgres PGDATABASE=shop
export DEBEZIUM_DATABASE_PASSWORD=replace-me DEBEZIUM_KAFKA_PASSWORD=replace-me-too

finish() {
  [ $? -eq 0 ] || { tail -n 40 connect.log; quorate status streamprocessor/revenue; } >&2 || true
  kill "${connect-}" "${postgres-}" 2>/dev/null || true
  wait
}
trap finish EXIT

sql() { psql -qAt -v ON_ERROR_STOP=1 -c "$1"; }
add_orders() { # first ID, last ID
  sql "INSERT INTO orders (id, customer_id, amount, ordered_at)
       SELECT n, n % 21, (n * 7919 % 100000 - 5000) / 100.0, timestamp '2026-01-30 23:59:59.999999' + n % 50 * interval '1 hour'
       FROM generate_series($1, $2) n"
}
start_connect() {
  java -Xmx512m -XX:TieredStopAtLevel=1 org.apache.kafka.connect.cli.ConnectStandalone worker.properties \
    "$example/connector.properties" >>connect.log 2>&1 &
  connect=$!
}
expect_equal_totals() { # step
  sql "SELECT COALESCE(country, 'all'), COALESCE(ordered_at::date::text, 'all'), COUNT(*), SUM(amount)
       FROM orders o JOIN customers c ON o.customer_id = c.id
       GROUP BY ROLLUP (country, ordered_at::date) HAVING COUNT(*) > 0" | sort >expected
  # Otherwise the totals of the last step would pass.
  if cmp -s expected totals; then echo "$1 changes no total" >&2 && return 1; fi
  local deadline=$((SECONDS + 180))
  until cmp -s expected totals; do
    [ $SECONDS -lt $deadline ] || { echo "after $1:" && diff expected totals; } >&2
    sleep 1
    quorate kafka replay revenue |
      sed -n 's/.*"country":"\(.*\)","order_day":"\(.*\)","order_count":\(.*\),"total":\([-0-9.]*\)}.*/\1|\2|\3|\4/p' | sort >totals
  done
  echo "after $1: $(wc -l <totals) totals are equal"
}

# PostgreSQL refuses to run as root.
as_user=(unshare --user --map-user 1000)
[ "$(id -u)" -eq 0 ] || as_user=()
"${as_user[@]}" initdb --username postgres --auth trust --no-sync data >/dev/null
"${as_user[@]}" postgres -D data -h 127.0.0.1 -k '' -c wal_level=logical -c fsync=off >postgres.log 2>&1 &
postgres=$!
until pg_isready -q; do kill -0 $postgres && sleep 0.2; done
createdb shop
psql -q -v ON_ERROR_STOP=1 -f "$example/tables.sql"
sql "INSERT INTO customers SELECT n, (ARRAY['AT', 'DE', 'FR'])[n % 3 + 1] FROM generate_series(1, 20) n"
add_orders 1 2000

quorate apply -f "$example/pipeline.yaml" >/dev/null
quorate wait commitlog/changes --for=condition=Ready --timeout=180s >/dev/null
BOOTSTRAP_SERVERS=$(quorate get commitlog changes -o jsonpath='{.status.endpoints.service[0]}' | sed 's|.*//||')
quorate get configmap changes-clg-ca -o jsonpath='{.data.ca\.crt}' >ca.crt
export BOOTSTRAP_SERVERS KAFKA_CA_FILE=$PWD/ca.crt
mkdir plugins
cp -r "$DEBEZIUM" plugins/debezium
{ sed "s/:8083/:$(free_port)/" "$example/worker.properties" && echo "plugin.path=$PWD/plugins" &&
  echo plugin.discovery=service_load; } >worker.properties
start_connect
expect_equal_totals "the snapshot"

sql "UPDATE orders SET amount = amount + 0.01, ordered_at = ordered_at + interval '1 microsecond' WHERE id % 3 = 0;
     UPDATE orders SET id = -id WHERE id % 100 = 0;
     UPDATE customers SET country = 'NL' WHERE id % 4 = 0;
     DELETE FROM orders WHERE id % 7 = 0;
     DELETE FROM customers WHERE country = 'FR'"
expect_equal_totals "updates and deletes"

sql "ALTER TABLE orders ADD COLUMN discount numeric DEFAULT 0.5; UPDATE orders SET amount = amount - 1 WHERE id % 5 = 0"
expect_equal_totals "an added column"

add_orders 3000 5000
for pod in revenue-stp-1 changes-clg-1; do
  kill -KILL "$(quorate get pod $pod -o jsonpath="{.metadata.annotations['quorate.dev/pid']}")"
done
sql "TRUNCATE orders"
add_orders 1500 2500
expect_equal_totals "a truncate and two killed members"

# Debezium repeats the events after its stored offset. Without one, it would take a new snapshot.
until [ -s connect.offsets ]; do sleep 1; done
sql "UPDATE orders SET amount = amount + 1 WHERE id % 2 = 0"
expect_equal_totals "an update beyond Debezium's stored offset"
kill -KILL $connect
sql "TRUNCATE customers; INSERT INTO customers VALUES (1, 'AT'), (2, 'SE')"
start_connect
expect_equal_totals "a truncate while Debezium is down"
quorate wait streamprocessor/revenue --for=condition=Ready --timeout=180s >/dev/null
