//! The recovery benchmark's clients. Like a client library, each retries a failed request at the next member.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use quorate_kind_clients::commit_log::client::Client as KafkaClient;
use quorate_kind_clients::commit_log::producer::Producer;
use quorate_net_client::http::{self, json_body, request};
use quorate_net_client::redis;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::subject::{PARTITIONS, TOPICS};
use crate::raft_cluster::etcd;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(20);
const RETRY_TIMEOUT: Duration = Duration::from_secs(300);

pub type Entry = (String, Bytes);

#[derive(Clone, Debug)]
pub enum Protocol {
    Etcd,
    Resp,
    /// A KvStore's HTTP API.
    Kv,
    Kafka,
    /// One entry is a job. Several are a workflow that is cancelled, which is the quickest way to a long history.
    Jobs {
        token: String,
    },
}

/// The members that a client may use.
#[derive(Clone, Debug)]
pub struct Target {
    pub protocol: Protocol,
    pub hosts: Vec<IpAddr>,
    pub port: u16,
}

impl Target {
    /// Writes each batch before it takes the next. `client` spreads the clients over the members.
    pub fn write(&self, client: usize, batches: impl Iterator<Item = Vec<Entry>>) -> Result<()> {
        if matches!(self.protocol, Protocol::Kafka) {
            return self.produce(TOPICS[client % TOPICS.len()], batches);
        }
        let mut session = Session::new(self, client)?;
        for batch in batches {
            session.retry(async |connection| connection.write(&self.protocol, &batch).await)?;
        }
        Ok(())
    }

    fn produce(&self, topic: &str, batches: impl Iterator<Item = Vec<Entry>>) -> Result<()> {
        let mut client = self.kafka();
        let mut producer = Producer::open(&mut client, topic)?;
        for batch in batches {
            let records = batch.iter();
            let records = records.map(|(key, value)| (Some(key.as_bytes()), Some(&value[..])));
            producer.write(fastrand::usize(..PARTITIONS), &Vec::from_iter(records))?;
        }
        Ok(())
    }

    pub fn kafka(&self) -> KafkaClient {
        let seeds = (0..self.hosts.len()).map(|index| self.address(index));
        KafkaClient::new(seeds.collect(), None)
    }

    /// Checks that the store has these entries, or for a log and a job history, as many as were written.
    pub fn check(&self, sample: &[Entry], entries: u64, batch: u64) -> Result<()> {
        let mut session = Session::new(self, 0)?;
        match &self.protocol {
            Protocol::Kafka => {
                let ends = self.kafka().retry(|client| {
                    let topics = client.topics(Some(&TOPICS.map(String::from)), false)?;
                    client.high_watermarks(&topics)
                })?;
                let records = u64::try_from(ends.values().sum::<i64>())?;
                ensure!(records >= entries, "{records} of {entries} records exist");
            }
            Protocol::Jobs { token } => {
                let path = "workflows?limit=1000";
                let list =
                    session.retry(async |it| it.jobs(token, "GET", path, &Value::Null).await)?;
                let found = list["items"].as_array().map_or(0, Vec::len) as u64;
                // At the limit of the history, the steady load may displace the oldest workflow.
                let wanted = (entries / batch).min(99);
                ensure!(found >= wanted, "{found} of {wanted} workflows exist");
            }
            Protocol::Etcd | Protocol::Resp | Protocol::Kv => {
                for (key, value) in sample {
                    let found = session.retry(async |it| it.read(&self.protocol, key).await)?;
                    ensure!(found == *value, "the value of {key} is wrong or missing");
                }
            }
        }
        Ok(())
    }

    fn address(&self, index: usize) -> String {
        format!("{}:{}", self.hosts[index % self.hosts.len()], self.port)
    }
}

/// A connection to one member at a time.
struct Session<'a> {
    target: &'a Target,
    member: usize,
    connection: Option<Connection>,
    runtime: Runtime,
}

impl<'a> Session<'a> {
    fn new(target: &'a Target, member: usize) -> Result<Self> {
        Ok(Self {
            target,
            member,
            connection: None,
            runtime: tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?,
        })
    }

    fn retry<T>(&mut self, call: impl AsyncFn(&mut Connection) -> Result<T>) -> Result<T> {
        let started = Instant::now();
        loop {
            let attempt = async {
                let mut connection = match self.connection.take() {
                    Some(connection) => connection,
                    None => Connection::open(self.target, self.member).await?,
                };
                let result = call(&mut connection).await?;
                self.connection = Some(connection);
                Ok(result)
            };
            let attempt = async { tokio::time::timeout(REQUEST_TIMEOUT, attempt).await? };
            let result = self.runtime.block_on(attempt);
            if result.is_ok() || started.elapsed() > RETRY_TIMEOUT {
                return result;
            }
            self.member += 1;
            std::thread::sleep(RETRY_DELAY);
        }
    }
}

enum Connection {
    Resp(redis::Connection),
    /// With the value of the `Host` header.
    Http(http::Connection, String),
}

impl Connection {
    async fn open(target: &Target, member: usize) -> Result<Self> {
        let address = target.address(member);
        if matches!(target.protocol, Protocol::Resp) {
            return Ok(Self::Resp(redis::Connection::open(&address).await?));
        }
        let is_grpc = matches!(target.protocol, Protocol::Etcd);
        let connection = http::Connection::open(&address, is_grpc).await?;
        Ok(Self::Http(connection, address))
    }

    async fn write(&mut self, protocol: &Protocol, batch: &[Entry]) -> Result<()> {
        match (&mut *self, protocol) {
            (Self::Resp(connection), _) => {
                for (key, value) in batch {
                    connection.push(&[b"SET", key.as_bytes(), value]);
                }
                connection.flush().await?;
            }
            (Self::Http(connection, _), Protocol::Etcd) => {
                for (key, value) in batch {
                    let is_stored = etcd::put(connection, key.clone(), value.clone()).await?;
                    ensure!(is_stored, "the write was refused");
                }
            }
            (_, Protocol::Jobs { token }) if batch.len() == 1 => {
                let job = json!({ "command": ["true"] });
                self.jobs(token, "POST", "jobs", &job).await?;
            }
            (_, Protocol::Jobs { token }) => {
                let items = Vec::from_iter(batch.iter().map(|(key, _)| key));
                let task = json!({ "name": "item", "items": items, "command": ["true"] });
                let workflow = json!({ "tasks": [task] });
                let submitted = self.jobs(token, "POST", "workflows", &workflow).await?;
                let path = format!("workflows/{}/cancel", submitted["id"]);
                self.jobs(token, "POST", &path, &Value::Null).await?;
            }
            _ => {
                for (key, value) in batch {
                    let path = format!("/kv/{key}");
                    self.send("PUT", &path, &[], value.clone()).await?;
                }
            }
        }
        Ok(())
    }

    /// The value of a key, or nothing if it is missing.
    async fn read(&mut self, protocol: &Protocol, key: &str) -> Result<Bytes> {
        match (&mut *self, protocol) {
            (Self::Resp(connection), _) => {
                connection.push(&[b"GET", key.as_bytes()]);
                Ok(Bytes::copy_from_slice(connection.flush().await?[0]))
            }
            (Self::Http(connection, _), Protocol::Etcd) => etcd::get(connection, key.into()).await,
            _ => (self.send("GET", &format!("/kv/{key}"), &[], Bytes::new())).await,
        }
    }

    async fn jobs(&mut self, token: &str, method: &str, path: &str, body: &Value) -> Result<Value> {
        let bearer = format!("Bearer {token}");
        let headers = [
            ("authorization", &*bearer),
            ("content-type", "application/json"),
        ];
        let path = format!("/api/v1/{path}");
        let response = self.send(method, &path, &headers, json_body(body)).await?;
        serde_json::from_slice(&response).context("the response is not JSON")
    }

    async fn send(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Bytes> {
        let Self::Http(connection, host) = self else {
            unreachable!("only the Redis protocol has another connection");
        };
        let headers = [headers, &[("host", host)]].concat();
        let request = request(method, path, &headers, body)?;
        let response = connection.send(request).await?;
        let status = response.status();
        let body = response.into_body();
        ensure!(status.is_success(), "{path}: {status} {body:?}");
        Ok(body)
    }
}
