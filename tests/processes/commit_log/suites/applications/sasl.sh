# kafka-acls.sh and kafka-configs.sh set permissions and a quota. Each client writes and reads its own topic as alice.
. "$(dirname "$0")/common.sh"
cat >admin.properties <<END
security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="admin-secret";
END
admin() { tool "$1" --command-config admin.properties "${@:2}"; }
alice() {
  kcat -b "$BROKERS" -X security.protocol=sasl_plaintext -X sasl.mechanism=SCRAM-SHA-256 -X sasl.username=alice \
    -X sasl.password=alice-secret "$@" 2>&1
}
acls="--allow-principal User:alice --producer --consumer --topic app- --group app- --resource-pattern-type prefixed"
eventually "admin AclCommand --add $acls"
admin AclCommand --list | grep 'User:alice.*WRITE'
alice -L -t other | grep 'authorization failed'
for client in kafkajs aiokafka sarama kafka-go; do alice -L -t app-$client | grep '4 partitions'; done
node "$HERE/sasl.js"
python3 "$HERE/sasl.py"
"$CLIENTS/go/sasl"

admin ConfigCommand --alter --user alice --add-config producer_byte_rate=10000
admin ConfigCommand --describe --user alice | grep producer_byte_rate=10000
seq 10000 | alice -P -t app-quota -p 0
for broker in ${BROKERS//,/ }; do curl -fsS "http://${broker%:*}:7073/metrics"; done | grep '^quorate.*throttled_requests_total [1-9]'
admin AclCommand --remove --force $acls
eventually 'alice -L -t app-quota | grep "authorization failed"'
