# Uses a table through the AWS CLI.
set -eux
db() { python3 -m awscli dynamodb --endpoint-url "$AWS_ENDPOINT_URL" --output text "$@"; }

arn=$(db create-table --table-name notes --billing-mode PAY_PER_REQUEST --query TableDescription.TableArn \
  --attribute-definitions AttributeName=id,AttributeType=S --key-schema AttributeName=id,KeyType=HASH)
db wait table-exists --table-name notes
db put-item --table-name notes --item '{"id": {"S": "a"}, "body": {"S": "hello"}}'
db update-item --table-name notes --key '{"id": {"S": "b"}}'
test "$(db get-item --table-name notes --key '{"id": {"S": "a"}}' --query Item.body.S)" = hello
test "$(db scan --table-name notes --page-size 1 --query 'Items[].id.S' | sort | xargs)" = "a b"
db tag-resource --resource-arn "$arn" --tags Key=team,Value=web Key=stage,Value=test
db untag-resource --resource-arn "$arn" --tag-keys stage
test "$(db list-tags-of-resource --resource-arn "$arn" --query 'Tags[].Value')" = web
test "$(db execute-statement --statement "SELECT body FROM notes WHERE id = 'a'" --query 'Items[].body.S')" = hello
db delete-table --table-name notes
test "$(db list-tables --query 'length(TableNames)')" = 0
