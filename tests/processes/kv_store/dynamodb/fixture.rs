//! A KvStore that verifies signatures, and the environment of its clients.

use std::path::Path;

use anyhow::{Result, ensure};
use quorate_testkit::kv_store::{AWS_KEY, aws_command};
use serde_json::{Value, json};

use crate::local_host::LocalHost;

pub const SOURCES: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../tests/processes/kv_store/dynamodb"
);

/// Runs clients against these endpoints.
pub struct Clients(Vec<String>);

impl Clients {
    /// Runs a bash command, and returns its standard output.
    pub fn run(&self, folder: &Path, command: &str) -> Result<String> {
        let ended = aws_command("timeout", &self.0[0])
            .args(["600", "bash", "-ec", command])
            .current_dir(folder)
            .env("ENDPOINTS", self.0.join(" "))
            .env("SOURCES", SOURCES)
            .output()?;
        let [printed, errors] =
            [&ended.stdout, &ended.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        ensure!(ended.status.success(), "{command}: {printed}{errors}");
        Ok(printed.into_owned())
    }
}

pub fn endpoints(host: &LocalHost) -> Result<Vec<String>> {
    Ok(serde_json::from_value(
        host.resource()?["status"]["endpoints"]["dynamodb"].take(),
    )?)
}

pub fn start_with_auth(mut spec: Value) -> Result<(LocalHost, Clients)> {
    let (host, (id, secret)) = (LocalHost::start("KvStore")?, AWS_KEY);
    host.apply_document(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "auth" },
        "stringData": { "password": "for-http", id: secret },
    }))?;
    spec["auth"] = json!({ "secretName": "auth" });
    host.create(spec)?;
    let clients = Clients(endpoints(&host)?);
    Ok((host, clients))
}
