//! `quorate kv` on a RaftCluster.

use std::ffi::OsStr;

use anyhow::{Result, ensure};
use bytes::Bytes;
use quorate_kind_clients::raft_cluster::Client;
use quorate_net_client::http::escape;
use serde_json::Value;

use super::args::{Format, KvCommand, ReadOptions, WriteOptions, read_value};
use super::backend::Backend;
use super::import::import;
use super::output::{emit, pair};
use super::read;

pub(super) const BACKEND: Backend = Backend {
    kind: "RaftCluster",
    run: |target, command| Box::pin(run(Client(target.endpoints), command)),
};

const NO_TABLES: &str = "--table and --consistency do not apply to a RaftCluster";

async fn run(client: Client, command: KvCommand) -> Result<()> {
    match command {
        KvCommand::Get { key, options } => read::get(&client.0, &key, read_query(&options)?).await,
        KvCommand::Put {
            key,
            value,
            ttl,
            options,
        } => write(&client, &key, Some(read_value(value)?), ttl, &options).await,
        KvCommand::Delete { key, options } => write(&client, &key, None, None, &options).await,
        KvCommand::Import(args) => import(&client.0, &args).await,
        KvCommand::Export(_) | KvCommand::Streams { .. } | KvCommand::TrimStream { .. } => {
            unreachable!("a RaftCluster is never selected for it")
        }
        KvCommand::List {
            prefix,
            options,
            output,
        } => read::list(&client.0, prefix, read_query(&options)?, "revision", output).await,
        KvCommand::Watch {
            key,
            prefix,
            from,
            output,
        } => {
            let parameter = if prefix || key.is_none() {
                "prefix"
            } else {
                "key"
            };
            let filter = format!(
                "{parameter}={}",
                escape(key.unwrap_or_default().as_encoded_bytes())
            );
            client
                .watch(&filter, from, |line| print_changes(line, output))
                .await
        }
    }
}

fn read_query(options: &ReadOptions) -> Result<&'static str> {
    ensure!(options.table.is_empty(), NO_TABLES);
    Ok(if options.stale {
        "consistency=stale"
    } else {
        "consistency=linearizable"
    })
}

async fn write(
    client: &Client,
    key: &OsStr,
    value: Option<Bytes>,
    ttl: Option<u64>,
    options: &WriteOptions,
) -> Result<()> {
    ensure!(options.table.is_empty(), NO_TABLES);
    let condition = options.if_revision.map(|revision| match revision {
        0 => ("if-none-match", "*".to_owned()),
        revision => ("if-match", format!("\"{revision}\"")),
    });
    let revision = client
        .write(key.as_encoded_bytes(), value, ttl, condition)
        .await?;
    emit(format!("{revision}\n"))
}

fn print_changes(line: &Value, format: Format) -> Result<()> {
    let mut events = line["events"].as_array().into_iter().flatten();
    match format {
        Format::Json => emit(format!("{line}\n")),
        Format::Text => events.try_for_each(|event| {
            emit(format!(
                "{}\t{}\t{}\n",
                line["revision"],
                event["type"].as_str().unwrap_or_default(),
                pair(event)?
            ))
        }),
    }
}
