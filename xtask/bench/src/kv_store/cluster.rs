//! The benchmarked KvStore under `quorate up`, and its HTTP client.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{Response, StatusCode};
use quorate_net_client::http::{Connection, json_body, request};
use quorate_testkit::Up;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::DEADLINE;
use super::workload::{Level, Records, Session};

const KIND: &str = "kvstores";
const NAME: &str = "bench";
const LOADERS: u64 = 6;
const BATCH: u64 = 200;

/// Three members. All levels use the table `default`, which is Mixed.
pub struct Cluster(Up);

impl Cluster {
    /// Starts the members and loads the records.
    pub async fn start(
        binaries: &Path,
        folder: &Path,
        spec: Value,
        records: &Arc<Records>,
    ) -> Result<Self> {
        let file = folder.join("resource.json");
        let resource = json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "KvStore", "metadata": { "name": NAME }, "spec": spec });
        std::fs::write(&file, resource.to_string())?;
        let up = Up::start(
            &binaries.join("quorate"),
            &folder.join("s"),
            &["-f", &file.to_string_lossy()],
        )?;
        up.wait_ready(KIND, NAME, DEADLINE)?;
        let cluster = Self(up);
        let mut loaders = JoinSet::new();
        for (number, session) in (0..).zip(cluster.sessions(Level::Strong, LOADERS as usize).await?)
        {
            loaders.spawn(session.load(number, records.clone()));
        }
        loaders
            .join_all()
            .await
            .into_iter()
            .collect::<Result<()>>()?;
        Ok(cluster)
    }

    pub fn pids(&self) -> Result<Vec<i32>> {
        self.0.ensure_no_restarts()?;
        Ok(self.0.members()?.iter().map(|member| member.pid).collect())
    }

    /// The resource's status.
    pub fn status(&self) -> Result<Value> {
        Ok(self.0.get(KIND, NAME)?["status"].take())
    }

    /// Opens sessions that are spread over the members.
    pub async fn sessions(&self, level: Level, count: usize) -> Result<Vec<HttpSession>> {
        let (read, write) = match level {
            Level::One => ("eventual&r=1", "eventual&w=1"),
            Level::Quorum => ("eventual&r=2", "eventual&w=2"),
            Level::Strong => ("strong", "strong"),
        };
        let mut sessions = Vec::new();
        for endpoint in self.0.endpoints(KIND, NAME)?.iter().cycle().take(count) {
            let host = endpoint.trim_start_matches("http://").to_owned();
            let connection = Connection::open(&host, false).await?;
            sessions.push(HttpSession {
                host,
                connection,
                read,
                write,
            });
        }
        ensure!(sessions.len() == count, "the KvStore has no endpoints");
        Ok(sessions)
    }
}

/// A connection with its consistency parameters.
pub struct HttpSession {
    host: String,
    connection: Connection,
    read: &'static str,
    write: &'static str,
}

impl HttpSession {
    async fn send(&mut self, method: &str, path: &str, body: Bytes) -> Result<Response<Bytes>> {
        self.connection
            .send(request(method, path, &[("host", &self.host)], body)?)
            .await
    }

    /// Writes one loader's share of the records.
    async fn load(mut self, loader: u64, records: Arc<Records>) -> Result<()> {
        let mut rng = fastrand::Rng::with_seed(loader);
        for first in (loader * BATCH..records.count()).step_by((LOADERS * BATCH) as usize) {
            let put = |number| {
                let key = STANDARD.encode(Records::key(number));
                json!({ "put": { "key": key, "value": STANDARD.encode(records.value(&mut rng)) } })
            };
            let operations: Value = (first..records.count().min(first + BATCH))
                .map(put)
                .collect();
            let (body, started) = (
                json_body(&json!({ "operations": operations })),
                Instant::now(),
            );
            while let status = self.send("POST", "/kv:batch", body.clone()).await?.status()
                && !status.is_success()
            {
                let is_transient =
                    status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
                ensure!(
                    is_transient && started.elapsed() < DEADLINE,
                    "a batch got {status}"
                );
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
        Ok(())
    }
}

impl Session for HttpSession {
    async fn get(&mut self, key: &str) -> Result<bool> {
        let path = format!("/kv/{key}?consistency={}", self.read);
        Ok(self
            .send("GET", &path, Bytes::new())
            .await?
            .status()
            .is_success())
    }

    async fn put(&mut self, key: &str, value: Bytes) -> Result<bool> {
        let path = format!("/kv/{key}?consistency={}", self.write);
        Ok(self.send("PUT", &path, value).await?.status().is_success())
    }

    async fn put_if(&mut self, key: &str, value: Bytes, version: &mut u64) -> Result<bool> {
        let path = format!("/kv/{key}?if-version={version}");
        let response = self.send("PUT", &path, value).await?;
        if response.status().is_success() {
            *version = response
                .headers()
                .get("quorate-version")
                .context("the response has no version")?
                .to_str()?
                .parse()?;
        }
        Ok(response.status().is_success())
    }
}
