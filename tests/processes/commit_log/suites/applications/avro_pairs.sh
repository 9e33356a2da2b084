# The registry's verdicts on generated Avro schemas, against those of Java's Avro.
. "$(dirname "$0")/common.sh"
python3 "$HERE/avro_pairs.py" 5000
