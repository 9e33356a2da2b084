#!/bin/sh
# Sums one customer's orders, and replaces the customer's name with a salted hash.
set -eu
pseudonym=$(printf '%s' "$SALT$QUORATE_ITEM" | sha256sum)
awk -v customer="${pseudonym%% *}" '{ total += $1 } END { print customer "," total }' \
  "$QUORATE_VOLUMES_DIR/orders/$QUORATE_PARAM_DATE/$QUORATE_ITEM" >total.csv
