//! Streams with AWS's consumer library, and `quorate kv import` and `export`.

use anyhow::{Context, Result};
use quorate_testkit::kv_store::boto3_path;
use quorate_testkit::maven_libraries;
use serde_json::{Value, json};

use super::fixture::{Clients, start_with_auth};
use crate::local_host::{DEADLINE, LocalHost};
use crate::namespace::isolated;

fn spec() -> Value {
    json!({
        "ranges": { "splitBytes": 32_768, "mergeBytes": 0 },
        "limits": { "requestTimeoutMs": 15_000 },
    })
}

fn scenario(host: &LocalHost, clients: &Clients, arguments: &str) -> Result<()> {
    let environment = host.sh(r#"echo "PATH='$PATH' QUORATE_STATE_DIR='$QUORATE_STATE_DIR'""#)?;
    let boto3 = boto3_path()?;
    let command =
        format!(r#"{environment} PYTHONPATH='{boto3}' python3 "$SOURCES/streams.py" {arguments}"#);
    print!("{}", clients.run(host.folder.path(), &command)?);
    Ok(())
}

#[test]
fn an_export_with_an_invalid_index_key_is_imported_and_a_skipped_item_fails() -> Result<()> {
    quorate_requirements::require!(PIP);
    let (host, clients) = start_with_auth(json!({ "replicas": 1, "replicationFactor": 1 }))?;
    scenario(&host, &clients, "violations")
}

#[test]
#[ignore = "installs the library, and needs root: make soak PART=clients/dynamodb"]
fn the_kinesis_client_library_follows_splits_a_killed_leader_and_merges() -> Result<()> {
    let adapter = "dynamodb-streams-kinesis-adapter";
    let libraries = maven_libraries(adapter, "com.amazonaws", &[adapter], "2.0.1")?;
    boto3_path()?;
    isolated(|| {
        let (host, clients) = start_with_auth(spec())?;
        let mut arguments = format!("consume '{}'", libraries.display());
        for member in host.up.members()? {
            arguments += &format!(" {}={}", member.name, member.pid);
        }
        scenario(&host, &clients, &arguments)
    })
}

#[test]
#[ignore = "takes a minute: make soak PART=clients/dynamodb"]
fn an_interrupted_import_follows_its_source_and_an_export_returns_it() -> Result<()> {
    let (host, clients) = start_with_auth(json!({ "limits": spec()["limits"] }))?;
    host.apply_document(json!({
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": host.kind,
        "metadata": { "name": "other" },
        "spec": spec(),
    }))?;
    host.up.wait_ready(host.kind, "other", DEADLINE)?;
    let other = host.up.get(host.kind, "other")?;
    let url = other["status"]["endpoints"]["dynamodb"][0].as_str();
    scenario(
        &host,
        &clients,
        &format!("copy {}", url.context("no DynamoDB endpoint")?),
    )
}
