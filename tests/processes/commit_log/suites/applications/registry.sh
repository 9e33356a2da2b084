# confluent-kafka's serializers, and concurrent registrations on all brokers while one is killed.
. "$(dirname "$0")/common.sh"
python3 "$HERE/registry.py"
register() {
  curl -fsS --retry 60 --retry-delay 1 --retry-all-errors -w '\n' "http://$1:7070/subjects/$2/versions" \
    --json "{\"schemaType\": \"JSON\", \"schema\": \"{\\\"title\\\": \\\"$2\\\"}\"}"
}
for broker in ${BROKERS//,/ }; do
  for number in {1..60}; do register "${broker%:*}" "$broker-$number"; done >"$broker.ids" &
done
kill_broker
wait
[ "$(cat ./*.ids | grep -o '"id":[0-9]*' | sort -u | wc -l)" = 180 ]
