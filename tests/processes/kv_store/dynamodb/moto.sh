# Runs the tests that moto marks as verified on AWS, and prints a line for each.
# Imports, exports and CloudFormation need other AWS services.
PYTHONPATH=python MOTO_TEST_ALLOW_AWS_REQUEST=true python3 -m pytest -m aws_verified tests/test_dynamodb \
  --ignore-glob='*port_table*' --ignore-glob='*cloudformation*' -v --tb=short >last.log 2>&1 || true
sed -nE 's#^tests/test_dynamodb/(.*) (PASSED|FAILED|ERROR) +\[ *[0-9]+%\]$#\2 \1#p' last.log | sed 's/^ERROR/FAILED/'
