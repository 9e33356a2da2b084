# A pipeline registers schema files, confluent-kafka finds them, and kafkajs decodes its records.
. "$(dirname "$0")/common.sh"
cp "$HERE"/../../../../../workloads/commit-log/server/src/registry/formats/testdata/*.proto .
echo 'syntax = "proto3"; import "order.proto"; message Cart { string name = 1; shop.v1.Order order = 2; }' >cart.proto
python3 -m grpc_tools.protoc -I. --python_out=. ./*.proto
export REGISTRY=http://${BROKERS%%:*}:7070
PYTHONPATH=$PYTHONPATH:. python3 "$HERE/preregistered.py" >records
node "$HERE/preregistered.js" $(cat records)
