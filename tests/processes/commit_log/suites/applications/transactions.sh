# Prints the history of librdkafka's transactions while each broker is killed.
. "$(dirname "$0")/common.sh"
python3 "$HERE/transactions.py" >history 2>client.log &
for _ in 1 2 3 4; do
  eventually "[ \$(grep -c ^read history) -gt $(($(grep -c ^read history || true) + 200)) ]"
  kill_broker
done
touch stop
wait $!
cat history
kcat -b "$BROKERS" -C -t t -e -E -q -f 'final %s\n'
