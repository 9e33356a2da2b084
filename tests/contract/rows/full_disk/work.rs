//! What clients start before the disks fill, and finish afterwards.

use anyhow::{Context, Result, ensure};
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::{
    AddPartitionsToTxnRequest, DescribeTransactionsRequest, EndTxnRequest, FindCoordinatorRequest,
    InitProducerIdRequest, TopicPartitions,
};
use quorate_kind_clients::commit_log::client::Client as KafkaClient;
use quorate_kind_clients::commit_log::producer::Producer;
use serde_json::{Value, json};

use crate::contract::client::call_dynamodb;
use crate::contract::{Client, Resource, wait};

const VALUE_BYTES: usize = 256 << 10;
const VALUES: usize = 192;
/// Less than a Raft log segment, so that only deleting it can free space.
pub const BULK_BYTES: u64 = (VALUES * VALUE_BYTES) as u64;
const TRANSACTION: &str = "open";

pub struct Work<'a> {
    client: Client<'a>,
    kind: &'static str,
    /// The request that ends a CommitLog's open transaction.
    commit: Option<EndTxnRequest>,
    /// The path of a JobQueue's running job.
    job: Option<String>,
}

impl<'a> Work<'a> {
    pub fn start(resource: Resource<'a>) -> Result<Self> {
        let client = resource.client()?;
        for key in ["kept", "deleted"] {
            wait("it accepts writes", || client.write(key))?;
        }
        let mut work = Self {
            client,
            kind: resource.kind.name,
            commit: None,
            job: None,
        };
        if work.has_bulk() {
            work.write_bulk()?;
        }
        let client = &work.client;
        match work.kind {
            "RaftCluster" | "KvStore" => _ = client.call("PUT", "/kv/brief?ttl=5", "brief")?,
            "Cache" => _ = client.call("PUT", "/cache/brief?ttlMs=5000", "brief")?,
            "GeoStore" => {
                _ = client.call(
                    "PUT",
                    "/v1/keys/brief",
                    r#"{"value": "brief", "ttlMs": 5000}"#,
                )?
            }
            "CommitLog" => {
                work.commit = Some(wait("a transaction is open", || begin_transaction(client))?);
                let topic = json!({ "name": "brief", "settings": { "retention.ms": "5000" } });
                client.call("POST", "/topics", &topic.to_string())?;
                Producer::open(&mut client.kafka()?, "brief")?
                    .write(0, &[(None, Some(b"expiring"))])?;
            }
            "JobQueue" => {
                let job =
                    client.call("POST", "/api/v1/jobs", r#"{"command": ["sleep", "600"]}"#)?;
                let id = serde_json::from_str::<Value>(&job)?["id"].to_string();
                let path = format!("/api/v1/jobs/{}", id.trim_matches('"'));
                wait_job(client, &path, "Running")?;
                work.job = Some(path);
            }
            _ => {}
        }
        Ok(work)
    }

    /// Whether clients decide how much is on the disk.
    pub fn has_bulk(&self) -> bool {
        matches!(
            self.kind,
            "RaftCluster" | "KvStore" | "GeoStore" | "CommitLog"
        )
    }

    fn write_bulk(&self) -> Result<()> {
        let client = &self.client;
        let value: String = (0..VALUE_BYTES).map(|_| fastrand::alphanumeric()).collect();
        if self.kind == "CommitLog" {
            let mut kafka = client.kafka()?;
            let mut producer = Producer::open(&mut kafka, "bulk")?;
            return (0..VALUES).try_for_each(|_| {
                producer
                    .write(0, &[(None, Some(value.as_bytes()))])
                    .map(drop)
            });
        }
        if self.kind == "KvStore" {
            dynamodb(
                client,
                "CreateTable",
                json!({
                    "BillingMode": "PAY_PER_REQUEST",
                    "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
                    "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
                }),
            )?;
        }
        let data = client.resource.kind.data.as_ref().context("no data")?;
        bulk_keys().try_for_each(|key| {
            wait("a value is written", || match self.kind {
                "KvStore" => {
                    let item = json!({ "id": { "S": key }, "value": { "S": value } });
                    dynamodb(client, "PutItem", json!({ "Item": item })).map(drop)
                }
                _ => (data.write)(client, &key, &value),
            })
        })
    }

    pub fn delete_bulk(&self) -> Result<()> {
        let client = &self.client;
        match self.kind {
            "CommitLog" => client.call("DELETE", "/topics/bulk", "").map(drop),
            "KvStore" => {
                let item = json!({ "Key": { "id": { "S": "bulk-0" } }, "ReturnValues": "ALL_OLD" });
                ensure!(dynamodb(client, "DeleteItem", item)?.contains("bulk-0"));
                dynamodb(client, "DeleteTable", json!({})).map(drop)
            }
            // Leadership moves to the first member that has space again.
            _ => bulk_keys().try_for_each(|key| wait("a key is deleted", || client.delete(&key))),
        }
    }

    pub fn check_on_full_disks(&self) -> Result<()> {
        let client = &self.client;
        self.check_writes()?;
        ensure!(
            wait("it serves reads", || client.has("kept"))?,
            "a key is lost"
        );
        // A CommitLog's tombstone is one more record, and a counter cannot be deleted.
        if !matches!(self.kind, "CommitLog" | "RateLimiter") {
            client.delete("deleted")?;
            ensure!(!client.has("deleted")?, "the delete had no effect");
        }
        wait("the data has expired", || {
            let exists = match self.kind {
                "CommitLog" => client
                    .call("GET", "/topics/brief/records", "")?
                    .contains("expiring"),
                _ => client.has("brief")?,
            };
            ensure!(!exists);
            Ok(())
        })?;
        if let Some(commit) = &self.commit {
            wait("the transaction has ended", || {
                end_transaction(client, commit)
            })?;
        }
        if let Some(job) = &self.job {
            client.call("POST", &format!("{job}/cancel"), "")?;
            wait_job(client, job, "Cancelled")?;
        }
        Ok(())
    }

    fn check_writes(&self) -> Result<()> {
        let client = &self.client;
        if matches!(self.kind, "RateLimiter" | "StreamProcessor") {
            return wait("writes continue", || client.write("during"));
        }
        wait("writes are refused", || {
            let record = r#"{"records": [{"value": "during"}]}"#;
            let result = match self.kind {
                "CommitLog" => client
                    .call("POST", "/topics/bulk/records", record)
                    .map(drop),
                _ => client.write("during"),
            };
            let error = format!("{:#}", result.err().context("a write succeeded")?).to_lowercase();
            ensure!(
                error.contains("disk") || error.contains("storage"),
                "{error}"
            );
            Ok(())
        })
    }
}

fn bulk_keys() -> impl Iterator<Item = String> {
    (0..VALUES).map(|index| format!("bulk-{index}"))
}

fn wait_job(client: &Client<'_>, path: &str, state: &str) -> Result<()> {
    wait(&format!("the job is {state}"), || {
        let job = client.get_json(path)?;
        ensure!(job["state"] == state, "{job}");
        Ok(())
    })
}

/// Runs an operation on the table `bulk`.
fn dynamodb(client: &Client<'_>, operation: &str, mut body: Value) -> Result<String> {
    body["TableName"] = json!("bulk");
    let member = client.resource.members()?.remove(0);
    let listener = client.listener(&member, "dynamodb")?;
    let password = client.binding.get("password").map(String::as_str);
    let (is_ok, text) = call_dynamodb(&listener, password, operation, &body.to_string())?;
    ensure!(is_ok, "{operation}: {text}");
    Ok(text)
}

fn begin_transaction(client: &Client<'_>) -> Result<EndTxnRequest> {
    let mut kafka = client.kafka()?;
    let broker = coordinator(&mut kafka)?;
    let init = InitProducerIdRequest {
        transaction: Some(TRANSACTION.into()),
        transaction_timeout_ms: 600_000,
        ..InitProducerIdRequest::default()
    };
    let given = kafka.request(broker, 4, &init)?;
    ensure!(given.error == ErrorCode::NONE, "{given:?}");
    let add = AddPartitionsToTxnRequest {
        transaction: TRANSACTION.into(),
        producer: given.producer,
        epoch: given.epoch,
        topics: vec![TopicPartitions {
            name: "bulk".into(),
            partitions: vec![0],
        }],
    };
    let added = kafka.request(broker, 3, &add)?;
    ensure!(
        added.topics[0].partitions[0].error == ErrorCode::NONE,
        "{added:?}"
    );
    Ok(EndTxnRequest {
        transaction: add.transaction,
        producer: add.producer,
        epoch: add.epoch,
        commits: true,
    })
}

fn end_transaction(client: &Client<'_>, commit: &EndTxnRequest) -> Result<()> {
    let mut kafka = client.kafka()?;
    let broker = coordinator(&mut kafka)?;
    let ended = kafka.request(broker, 3, commit)?;
    let transactions = vec![TRANSACTION.into()];
    let described = kafka.request(broker, 0, &DescribeTransactionsRequest { transactions })?;
    // This state follows the replication of the markers.
    ensure!(
        described.transactions[0].state == "CompleteCommit",
        "{ended:?} {described:?}"
    );
    Ok(())
}

fn coordinator(kafka: &mut KafkaClient) -> Result<i32> {
    kafka.topics(None, false)?;
    let request = FindCoordinatorRequest {
        key: TRANSACTION.into(),
        kind: FindCoordinatorRequest::TRANSACTION,
        keys: Vec::new(),
    };
    let found = kafka.request_any(3, &request)?;
    ensure!(found.error == ErrorCode::NONE, "{found:?}");
    Ok(found.broker)
}
