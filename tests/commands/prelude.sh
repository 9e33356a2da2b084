# The functions that rows of the command table use.
set -euo pipefail

quorate() { command $CLI "$@"; }

ready() { quorate wait "$R" --for=condition=Ready --timeout=3m; }

# manifest KIND SPEC: prints a manifest of $R.
manifest() {
  echo "{apiVersion: quorate.dev/v1alpha1, kind: $1, metadata: {name: ${R#*/}}, spec: $2}"
}

# Prints a manifest of $R as it runs.
live_manifest() {
  local kind spec
  read -r kind spec <<<"$(quorate get "$R" -o jsonpath='{.kind} {.spec}')"
  manifest "$kind" "$spec"
}

# Prints an experiment that kills a member of $R.
pod_kill() {
  echo "{apiVersion: chaos-mesh.org/v1alpha1, kind: PodChaos, spec: {action: pod-kill, mode: one,
    selector: {labelSelectors: {app.kubernetes.io/instance: ${R#*/}}}}}"
}

# connect_curl PATH: sends a GET request to $R through `connect`.
connect_curl() {
  quorate connect "$R" -- sh -c 'curl -fsS "$QUORATE_URL$0"' "$1"
}

# connect_dynamodb OPERATION: sends a signed request without parameters to $R through `connect`.
connect_dynamodb() {
  unset AWS_ACCESS_KEY_ID AWS_PROFILE
  quorate connect "$R" -- sh -c 'curl -fsS --noproxy "*" --aws-sigv4 "aws:amz:$AWS_REGION:dynamodb" \
    -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H "x-amz-target: DynamoDB_20120810.$0" \
    -H "content-type: application/x-amz-json-1.0" -d {} "$AWS_ENDPOINT_URL_DYNAMODB"' "$1"
}

# dynamodb_export FOLDER: writes an export of the table `copied`, with one item.
dynamodb_export() {
  mkdir -p "$1/data"
  echo '{"Item": {"id": {"S": "round-trip"}}}' | gzip >"$1/data/a.json.gz"
  echo '{"dataFileS3Key": "AWSDynamoDB/1/data/a.json.gz", "itemCount": 1}' >"$1/manifest-files.json"
  echo '{"tableArn": "arn:aws:dynamodb:::table/copied", "outputFormat": "DYNAMODB_JSON", "itemCount": 1}' >"$1/manifest-summary.json"
  echo '{"Table": {"BillingModeSummary": {"BillingMode": "PAY_PER_REQUEST"},
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]}}' >"$1/table.json"
}
