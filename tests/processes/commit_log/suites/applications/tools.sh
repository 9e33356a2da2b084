# kafka-transactions.sh, kafka-reassign-partitions.sh, kafka-metadata-quorum.sh, and a Java consumer with KIP-848.
. "$(dirname "$0")/common.sh"
eventually 'tool TopicCommand --create --topic t --replica-assignment 2:1'
python3 -c "
import confluent_kafka
producer = confluent_kafka.Producer({'bootstrap.servers': '$BROKERS', 'transactional.id': 'open', 'transaction.timeout.ms': 900000})
producer.init_transactions()
producer.begin_transaction()
producer.produce('t', 'aborted')
producer.flush()"
for broker in ${BROKERS//,/ }; do
  curl -fsS --json '{"records": [{"value": "plain"}]}' "http://${broker%:*}:7070/topics/t/records"
done
tool TransactionsCommand list | grep 'open.*Ongoing'
tool TransactionsCommand describe --transactional-id open | grep t-0
tool TransactionsCommand abort --topic t --partition 0 --start-offset 0

echo '{"version": 1, "partitions": [{"topic": "t", "partition": 0, "replicas": [0, 1]}]}' >move.json
tool reassign.ReassignPartitionsCommand --reassignment-json-file move.json --execute | grep '^{' >rollback.json
eventually 'tool reassign.ReassignPartitionsCommand --reassignment-json-file move.json --verify | grep "is completed"'
kcat -b "$BROKERS" -L -t t | grep 'leader 0, replicas: 0,1,'
tool reassign.ReassignPartitionsCommand --reassignment-json-file rollback.json --execute
eventually 'kcat -b "$BROKERS" -L -t t | grep "replicas: 2,1, isrs"'
tool MetadataQuorumCommand describe --status | grep 'CurrentVoters.*id.*id.*id'

$JAVA -cp "$KAFKA/*" org.apache.kafka.tools.consumer.ConsoleConsumer --bootstrap-server "$BROKERS" --topic t --group g \
  --from-beginning --isolation-level read_committed --command-property group.protocol=consumer >read 2>consumer.log &
eventually '[ "$(xargs <read)" = "plain plain plain" ]'
eventually 'tool consumer.group.ConsumerGroupCommand --describe --group g | grep -E "t +0 +5 +5 +0 .*console-consumer"'
