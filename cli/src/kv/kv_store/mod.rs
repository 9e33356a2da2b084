//! `quorate kv` on a KvStore.

mod streams;
mod tables;

use std::ffi::OsStr;

use anyhow::{Result, bail};
use bytes::Bytes;
use quorate_net_client::http::{Endpoints, escape, request};

use super::args::{KvCommand, ReadOptions, WriteOptions, read_value};
use super::backend::{Backend, Target};
use super::output::emit;
use super::read;

pub(super) const BACKEND: Backend = Backend {
    kind: "KvStore",
    run: |target, command| Box::pin(run(target, command)),
};

async fn run(target: Target, command: KvCommand) -> Result<()> {
    let endpoints = &target.endpoints;
    match command {
        KvCommand::Get { key, options } => read::get(endpoints, &key, &read_query(options)).await,
        KvCommand::Put {
            key,
            value,
            ttl,
            options,
        } => write(endpoints, &key, Some(read_value(value)?), ttl, options).await,
        KvCommand::Delete { key, options } => write(endpoints, &key, None, None, options).await,
        KvCommand::List {
            prefix,
            options,
            output,
        } => read::list(endpoints, prefix, &read_query(options), "version", output).await,
        KvCommand::Import(args) => tables::import(target, args).await,
        KvCommand::Export(args) => tables::export(target, args).await,
        KvCommand::Streams { table } => streams::list(target, table.as_deref()).await,
        KvCommand::TrimStream { stream, older_than } => {
            streams::trim(target, &stream, older_than).await
        }
        KvCommand::Watch { .. } => bail!("a KvStore has no watches; poll with `get` or `list`"),
    }
}

fn read_query(options: ReadOptions) -> String {
    let mut parameters = options.table.parameters("r");
    parameters.push(("consistency", options.stale.then(|| "local".into())));
    query(parameters)
}

/// Puts or deletes a key, and prints the version. An eventual write has none.
async fn write(
    endpoints: &Endpoints,
    key: &OsStr,
    value: Option<Bytes>,
    ttl: Option<u64>,
    options: WriteOptions,
) -> Result<()> {
    let mut parameters = options.table.parameters("w");
    parameters.push(("if-version", options.if_revision.map(|it| it.to_string())));
    parameters.push(("ttl", ttl.map(|it| it.to_string())));
    let path = format!(
        "/kv/{}?{}",
        escape(key.as_encoded_bytes()),
        query(parameters)
    );
    let method = if value.is_some() { "PUT" } else { "DELETE" };
    let request = request(method, &path, &[], value.unwrap_or_default())?;
    // Members deduplicate only their own retries, so a write of unknown outcome is not repeated.
    let response = endpoints.send(request, false, None).await?;
    match response.headers().get("quorate-version") {
        Some(version) => emit(format!("{}\n", version.to_str()?)),
        None => Ok(()),
    }
}

fn query(parameters: Vec<(&str, Option<String>)>) -> String {
    let given = parameters
        .into_iter()
        .filter_map(|(name, value)| Some(format!("{name}={}", escape(value?))));
    Vec::from_iter(given).join("&")
}
