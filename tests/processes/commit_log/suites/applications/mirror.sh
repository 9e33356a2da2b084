# MirrorMaker 2 copies records, topic configs and group offsets between the CommitLog and the Kafka broker $1, in both directions.
. "$(dirname "$0")/common.sh"
declare -A address=([quorate]=$BROKERS [kafka]=$1) other=([quorate]=kafka [kafka]=quorate)
cat >mirror.properties <<END
clusters = quorate, kafka
replication.policy.class = org.apache.kafka.connect.mirror.IdentityReplicationPolicy
sync.group.offsets.enabled = true
sync.group.offsets.interval.seconds = 2
emit.checkpoints.interval.seconds = 2
offset.lag.max = 0
END
for topics in '' {checkpoints,heartbeats,offset-syncs}.topic. {offset,status,config}.storage.; do
  echo "${topics}replication.factor = -1"
done >>mirror.properties
for from in quorate kafka; do
  BROKERS=${address[$from]}
  flow="$from->${other[$from]}"
  printf '%s\n' "$from.bootstrap.servers = $BROKERS" "$from.consumer.isolation.level = read_committed" \
    "$flow.enabled = true" "$flow.topics = of-$from" >>mirror.properties
  tool TopicCommand --create --topic of-$from --partitions 1 --config retention.ms=123456789
  seq 100 | kcat -b "$BROKERS" -P -t of-$from
  kcat -b "$BROKERS" -G of-$from -X auto.offset.reset=earliest -e -q of-$from >/dev/null
done
$JAVA -cp "$CLIENTS/mirror/*" org.apache.kafka.connect.mirror.MirrorMaker mirror.properties >mirror.log 2>&1 &
committed() {
  python3 -c "
from confluent_kafka import Consumer, TopicPartition
print(Consumer({'bootstrap.servers': '$BROKERS', 'group.id': '$1'}).committed([TopicPartition('$1', 0)])[0].offset)"
}
for from in quorate kafka; do
  BROKERS=${address[${other[$from]}]}
  eventually '[ "$(committed of-$from)" = 100 ]'
  kcat -b "$BROKERS" -C -t of-$from -e -q | diff - <(seq 100)
  tool ConfigCommand --describe --topic of-$from | grep retention.ms=123456789
done
