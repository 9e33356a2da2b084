//! Three etcd members with their default settings but a 16 GiB quota, and a client of their gRPC API.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use bytes::Bytes;
use fastrand::Rng;
use prost::Message;
use quorate_net_client::http::{Connection, request};

use super::client::{KEYS, random_key};
use crate::load::Client;
use crate::process::Process;

pub const HOSTS: [&str; 3] = ["127.0.77.1", "127.0.77.2", "127.0.77.3"];

pub fn start(binary: &Path, folder: &Path) -> Result<Vec<Process>> {
    let start = |host: &&str| start_member(binary, folder, host, "new");
    HOSTS.iter().map(start).collect()
}

/// Starts one member. `cluster_state` is `new` or `existing`.
pub fn start_member(
    binary: &Path,
    folder: &Path,
    host: &str,
    cluster_state: &str,
) -> Result<Process> {
    let cluster = HOSTS
        .map(|host| format!("{host}=http://{host}:2380"))
        .join(",");
    let flags = format!(
        "--name={host} --initial-cluster={cluster} --listen-peer-urls=http://{host}:2380 --initial-advertise-peer-urls=http://{host}:2380 \
         --listen-client-urls=http://{host}:2379 --advertise-client-urls=http://{host}:2379 --log-level=error \
         --quota-backend-bytes=17179869184 --initial-cluster-state={cluster_state}"
    );
    Process::start(
        Command::new(binary)
            .args(flags.split(' '))
            .current_dir(folder)
            .stderr(Stdio::null()),
        &format!("{host}:2379"),
    )
}

/// Connects `count` clients. They share one connection to each member, as those of etcd's own client library do.
pub async fn clients(count: usize, value: &Bytes) -> Result<Vec<PutClient>> {
    let mut clients = Vec::new();
    for host in HOSTS {
        let sender = Connection::open(&format!("{host}:2379"), true).await?;
        let mut client = PutClient {
            sender,
            value: value.clone(),
        };
        // The first request waits for the election.
        anyhow::ensure!(
            client.request(&mut Rng::new()).await?,
            "etcd refused a write"
        );
        clients.push(client);
    }
    Ok(clients
        .iter()
        .cycle()
        .take(count)
        .filter_map(|client| {
            Some(PutClient {
                sender: client.sender.share()?,
                value: value.clone(),
            })
        })
        .collect())
}

pub struct PutClient {
    sender: Connection,
    value: Bytes,
}

#[derive(Message)]
struct PutRequest {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

#[derive(Message)]
struct RangeRequest {
    #[prost(string, tag = "1")]
    key: String,
}

#[derive(Message)]
struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    kvs: Vec<KeyValue>,
}

#[derive(Message)]
struct KeyValue {
    #[prost(bytes = "bytes", tag = "5")]
    value: Bytes,
}

impl Client for PutClient {
    async fn request(&mut self, rng: &mut Rng) -> Result<bool> {
        put(&mut self.sender, random_key(rng, KEYS), self.value.clone()).await
    }
}

/// Returns whether the value was stored.
pub async fn put(connection: &mut Connection, key: String, value: Bytes) -> Result<bool> {
    let response = call(connection, "Put", &PutRequest { key, value }).await?;
    Ok(response.is_some())
}

/// The value of a key, which is empty if the key is missing.
pub async fn get(connection: &mut Connection, key: String) -> Result<Bytes> {
    let response = call(connection, "Range", &RangeRequest { key }).await?;
    let mut response = RangeResponse::decode(response.context("the read was refused")?)?;
    Ok(response.kvs.pop().map_or_else(Bytes::new, |kv| kv.value))
}

/// The encoded response, or `None` after a gRPC error.
async fn call(
    connection: &mut Connection,
    method: &str,
    message: &impl Message,
) -> Result<Option<Bytes>> {
    const FRAME_HEADER_BYTES: usize = 5;
    let message = message.encode_to_vec();
    let body = [
        &[0][..],
        &u32::try_from(message.len())?.to_be_bytes(),
        &message,
    ]
    .concat();
    let headers = [("content-type", "application/grpc"), ("te", "trailers")];
    let uri = format!("http://localhost/etcdserverpb.KV/{method}");
    let response = connection
        .send(request("POST", &uri, &headers, body)?)
        .await?;
    let status = response.headers().get("grpc-status");
    let is_ok = status.is_some_and(|status| status == "0");
    Ok(is_ok.then(|| response.into_body().slice(FRAME_HEADER_BYTES..)))
}
