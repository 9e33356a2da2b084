# Kafka Streams with exactly_once_v2 gives exact counts, although each broker and the application are killed.
. "$(dirname "$0")/common.sh"
export CLASSPATH=".:$KAFKA/*:$CLIENTS/streams/*:$CLIENTS/mirror/slf4j-simple-1.7.36.jar"
javac -proc:none -d . "$HERE/WordCount.java"
updates() { kcat -b "$BROKERS" -C -t counts -e -E -q -X fetch.wait.max.ms=10 -f '%k %s\n'; }
progress() { eventually "[ \$(updates | wc -l) -gt $(($(updates | wc -l) + 200)) ]"; }
start() { $JAVA -Djava.io.tmpdir=. WordCount "$BROKERS" >>application.log 2>&1 & application=$!; }

kcat -b "$BROKERS" -L -t counts >/dev/null
until [ -e stop ]; do
  for _ in {1..100}; do echo "w$((RANDOM % 50)) w$((RANDOM % 7))"; done
  sleep 0.1
done | tee input | kcat -b "$BROKERS" -P -E -t lines -X enable.idempotence=true 2>producer.log &
producer=$!
start
for _ in 1 2 3; do
  progress
  kill_broker
  progress
  kill -9 $application
  start
done
touch stop
wait $producer
tr ' ' '\n' <input | awk '{ count[$1]++ } END { for (word in count) print word, count[word] }' | sort >expected
counts() { updates | awk '{ count[$1] = $2 } END { for (word in count) print word, count[word] }' | sort; }
eventually 'counts | diff - expected >difference.log'
