//! The RaftCluster benchmark's client, which reads or writes keys over HTTP.

use anyhow::{Context, Result};
use bytes::Bytes;
use fastrand::Rng;
use http::{Method, StatusCode};
use quorate_net_client::http::{Connection, request};

use crate::load::Client;

/// The usual number of keys.
pub const KEYS: u64 = 10_000;

pub fn random_key(rng: &mut Rng, keys: u64) -> String {
    format!("k{:07}", rng.u64(..keys))
}

/// Reads keys, or writes values to them.
pub struct KvClient {
    host: String,
    connection: Connection,
    /// The value to write; `None` to read.
    value: Option<Bytes>,
    keys: u64,
}

impl KvClient {
    /// Connects to a member.
    pub async fn connect(endpoint: &str, value: Option<Bytes>) -> Result<Self> {
        let host = endpoint
            .strip_prefix("http://")
            .context("the benchmark needs plain HTTP")?
            .to_owned();
        let connection = Connection::open(&host, false).await?;
        Ok(Self {
            host,
            connection,
            value,
            keys: KEYS,
        })
    }

    /// Connects `count` clients, spread over the members, that use this many keys.
    pub async fn many(
        endpoints: &[String],
        count: usize,
        value: Option<Bytes>,
        keys: u64,
    ) -> Result<Vec<Self>> {
        let mut clients = Vec::new();
        for endpoint in endpoints.iter().cycle().take(count) {
            clients.push(Self {
                keys,
                ..Self::connect(endpoint, value.clone()).await?
            });
        }
        Ok(clients)
    }

    pub async fn send(&mut self, method: Method, path: String, body: Bytes) -> Result<StatusCode> {
        let request = request(method.as_str(), &path, &[("host", &self.host)], body)?;
        Ok(self.connection.send(request).await?.status())
    }
}

impl Client for KvClient {
    async fn request(&mut self, rng: &mut Rng) -> Result<bool> {
        let (method, body) = match &self.value {
            Some(value) => (Method::PUT, value.clone()),
            None => (Method::GET, Bytes::new()),
        };
        let status = self
            .send(method, format!("/kv/{}", random_key(rng, self.keys)), body)
            .await?;
        // A 404 for a key that was not written yet counts as success.
        let is_unwritten = self.value.is_none() && status == StatusCode::NOT_FOUND;
        Ok(status.is_success() || is_unwritten)
    }
}
