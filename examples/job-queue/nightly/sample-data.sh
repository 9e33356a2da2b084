#!/bin/sh
# Usage, as a job: sample-data.sh DATE COUNT. Writes an order file for each of COUNT customers.
set -eu
folder="$QUORATE_VOLUMES_DIR/orders/$1"
mkdir -p "$folder"
for customer in $(seq "$2"); do
  printf '%s\n' "$customer" 100 >"$folder/customer-$customer.txt"
done
