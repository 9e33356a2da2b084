//! Three etcd members with their default settings but an 8 GiB quota, and a client of their gRPC API.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::Result;
use bytes::Bytes;
use fastrand::Rng;
use prost::Message;
use quorate_net_client::http::{Connection, request};

use super::client::{KEYS, random_key};
use crate::load::Client;
use crate::process::Process;

pub const HOSTS: [&str; 3] = ["127.0.77.1", "127.0.77.2", "127.0.77.3"];

pub fn start(binary: &Path, folder: &Path) -> Result<Vec<Process>> {
    let cluster = HOSTS
        .map(|host| format!("{host}=http://{host}:2380"))
        .join(",");
    let start = |host: &&str| {
        let flags = format!(
            "--name={host} --initial-cluster={cluster} --listen-peer-urls=http://{host}:2380 --initial-advertise-peer-urls=http://{host}:2380 \
             --listen-client-urls=http://{host}:2379 --advertise-client-urls=http://{host}:2379 --log-level=error \
             --quota-backend-bytes=8589934592"
        );
        Process::start(
            Command::new(binary)
                .args(flags.split(' '))
                .current_dir(folder)
                .stderr(Stdio::null()),
            &format!("{host}:2379"),
        )
    };
    HOSTS.iter().map(start).collect()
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

impl Client for PutClient {
    async fn request(&mut self, rng: &mut Rng) -> Result<bool> {
        let message = PutRequest {
            key: random_key(rng, KEYS),
            value: self.value.clone(),
        }
        .encode_to_vec();
        let body = [
            &[0][..],
            &u32::try_from(message.len())?.to_be_bytes(),
            &message,
        ]
        .concat();
        let headers = [("content-type", "application/grpc"), ("te", "trailers")];
        let request = request("POST", "http://etcd/etcdserverpb.KV/Put", &headers, body)?;
        let response = self.sender.send(request).await?;
        let status = response.headers().get("grpc-status");
        Ok(status.is_some_and(|status| status == "0"))
    }
}
