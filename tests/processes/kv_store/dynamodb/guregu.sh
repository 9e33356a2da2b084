# Runs the tests of guregu/dynamo, and prints a line for each.
DYNAMO_TEST_ENDPOINT=$AWS_ENDPOINT_URL DYNAMO_TEST_REGION=$AWS_REGION ./suite -test.v >last.log 2>&1 || true
sed -nE 's/^--- (PASS|FAIL): ([^ ]+).*/\1ED \2/p' last.log
