# Java producers whose first batches meet a leader change get every record stored once, and in order.
. "$(dirname "$0")/common.sh"
export CLASSPATH=".:$KAFKA/*:$CLIENTS/mirror/slf4j-simple-1.7.36.jar"
javac -proc:none -d . "$HERE/NewProducers.java"
$JAVA -Dorg.slf4j.simpleLogger.defaultLogLevel=warn NewProducers "$BROKERS" >acknowledged 2>producers.log &
producers=$!
eventually '[ -s acknowledged ]'
for _ in {1..12}; do
  kill_broker
  sleep 5
done
touch stop
wait $producers
kcat -b "$BROKERS" -C -t events -e -E -q -f '%k %s\n' >stored
diff <(sort -k1,1 -k2n acknowledged) <(sort -s -k1,1 stored) >difference.log
