"""Uses a table with awswrangler's PartiQL, and copies it with dynamodump."""

import os
import subprocess
import sys
import tempfile
from urllib.parse import urlsplit

import awswrangler
import boto3
import pandas

URL = os.environ["AWS_ENDPOINT_URL"]
awswrangler.config.dynamodb_endpoint_url = URL
wrangler = awswrangler.dynamodb
client = boto3.client("dynamodb", endpoint_url=URL)
UNITS = {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5}
client.create_table(
    TableName="films",
    ProvisionedThroughput=UNITS,
    KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
    AttributeDefinitions=[{"AttributeName": name, "AttributeType": "N"} for name in ("id", "year")],
    GlobalSecondaryIndexes=[
        {
            "IndexName": "by-year",
            "KeySchema": [{"AttributeName": "year", "KeyType": "HASH"}],
            "Projection": {"ProjectionType": "KEYS_ONLY"},
            "ProvisionedThroughput": UNITS,
        }
    ],
)


def select(query, *parameters):
    rows = wrangler.read_partiql_query(query, list(parameters) or None)
    return sorted(rows.to_dict("records"), key=lambda row: row["id"])


# More than one page.
films = [{"id": number, "year": 2000 + number % 10, "plot": "x" * 30_000} for number in range(40)]
wrangler.put_df(pandas.DataFrame(films[1:]), "films")
wrangler.execute_statement("INSERT INTO films VALUE {'id': ?, 'year': ?}", [0, 2000])
wrangler.execute_statement("UPDATE films SET plot = ? WHERE id = 0", [films[0]["plot"]])
wrangler.execute_statement("DELETE FROM films WHERE id = ?", [films.pop()["id"]])
assert select("SELECT * FROM films") == films
# awswrangler finds a reserved word in the error's message, and then retries with a placeholder.
years = wrangler.read_items("films", partition_values=[3], columns=["year"], as_dataframe=False)
assert years == [{"year": 2003}], years

with tempfile.TemporaryDirectory() as folder:
    address = urlsplit(URL)
    # Without a region, dynamodump would ask the instance metadata service.
    command = [sys.executable, "python/bin/dynamodump", "--region", "local", "--srcTable", "films"]
    command += ["--host", address.hostname, "--port", str(address.port), "--dumpPath", folder]
    subprocess.run([*command, "--mode", "backup"], check=True)
    subprocess.run([*command, "--mode", "restore", "--destTable", "copy", "--noConfirm"], check=True)
assert select('SELECT * FROM "copy"') == films
found = select('SELECT id FROM "copy"."by-year" WHERE "year" = ?', 2009)
assert found == [{"id": 9}, {"id": 19}, {"id": 29}], found
