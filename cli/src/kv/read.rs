//! `quorate kv get` and `list`, for which the kinds differ only in the query.

use std::ffi::{OsStr, OsString};
use std::io::{IsTerminal, stdout};

use anyhow::Result;
use http_body_util::BodyExt;
use quorate_kind_clients::kv;
use quorate_net_client::http::{Endpoints, escape};
use serde_json::Value;

use super::args::Format;
use super::output::{emit, pair};

pub(super) async fn get(endpoints: &Endpoints, key: &OsStr, query: &str) -> Result<()> {
    let path = format!("/kv/{}?{query}", escape(key.as_encoded_bytes()));
    let response = kv::read(endpoints, &path).await?;
    emit(response.collect().await?.to_bytes())?;
    emit(if stdout().is_terminal() { "\n" } else { "" })
}

pub(super) async fn list(
    endpoints: &Endpoints,
    prefix: Option<OsString>,
    query: &str,
    version_field: &str,
    format: Format,
) -> Result<()> {
    let prefix = escape(prefix.unwrap_or_default().as_encoded_bytes());
    let print = |entry: &Value| {
        emit(match (format, &entry[version_field]) {
            (Format::Json, _) => format!("{entry}\n"),
            (Format::Text, Value::Null) => format!("-\t{}\n", pair(entry)?),
            (Format::Text, version) => format!("{version}\t{}\n", pair(entry)?),
        })
    };
    kv::scan(endpoints, &format!("prefix={prefix}&{query}"), print).await
}
