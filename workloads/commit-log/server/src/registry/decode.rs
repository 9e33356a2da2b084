//! Decodes keys and values in Confluent's wire format: a zero byte, a schema ID and the data.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use quorate_commit_log_core::Access;
use quorate_commit_log_core::cluster::acls::Operation;
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;

use super::formats::{Format, Parsed};
use super::routes::topic_of;
use super::state::State;
use super::store::Store;

/// Shorter than a failover of the registry, because the records are useful without their schemas.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Limits on one call, during which the registry serves no other request.
const MAX_SCHEMAS: usize = 64;
const MAX_TEXT_BYTES: usize = 4 << 20;

/// A key or a value, read with its schema.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Decoded {
    schema_id: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<Format>,
    /// JSON for Avro and JSON Schema, and the text format for Protobuf.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// Why there is no text.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

impl Decoded {
    fn new(schema_id: i32, result: Result<(Format, String)>) -> Self {
        let error = result.as_ref().err().map(|error| format!("{error:#}"));
        let (schema_type, text) = result.ok().unzip();
        Self {
            schema_id,
            schema_type,
            text,
            error,
        }
    }
}

/// Data with the ID of its schema.
pub struct Framed {
    schema_id: i32,
    data: Vec<u8>,
    is_truncated: bool,
}

impl Framed {
    /// `None` if the bytes do not have the wire format.
    pub fn parse(bytes: &[u8], is_truncated: bool) -> Option<Self> {
        let (id, data) = bytes.strip_prefix(&[0])?.split_first_chunk()?;
        let schema_id = i32::from_be_bytes(*id);
        // Small big-endian numbers also begin with zeros.
        (schema_id > 0).then(|| Self {
            schema_id,
            data: data.to_vec(),
            is_truncated,
        })
    }
}

/// One result for each payload. The client needs the same permission as to read the schemas.
pub async fn decode(store: &Store, access: Access, payloads: Vec<Framed>) -> Vec<Decoded> {
    if payloads.is_empty() {
        return Vec::new();
    }
    let ids: Vec<_> = payloads.iter().map(|it| it.schema_id).collect();
    let decoding = store.update(move |state| {
        let mut decoder = Decoder {
            state,
            access: &access,
            schemas: BTreeMap::new(),
            text_bytes: 0,
        };
        let decoded = payloads
            .iter()
            .map(|it| Decoded::new(it.schema_id, decoder.decode(it)));
        Ok((json!(Vec::from_iter(decoded)), Vec::new()))
    });
    match tokio::time::timeout(TIMEOUT, decoding).await {
        Ok(Ok(decoded)) => serde_json::from_value(decoded).expect("it was just serialized"),
        _ => {
            let unavailable = |id| Decoded::new(id, Err(anyhow!("the registry is unavailable")));
            ids.into_iter().map(unavailable).collect()
        }
    }
}

struct Decoder<'a> {
    state: &'a State,
    access: &'a Access,
    schemas: BTreeMap<i32, Option<(Format, Parsed)>>,
    text_bytes: usize,
}

impl Decoder<'_> {
    fn decode(&mut self, payload: &Framed) -> Result<(Format, String)> {
        let id = payload.schema_id;
        ensure!(!payload.is_truncated, "it is too long to show");
        ensure!(
            self.text_bytes < MAX_TEXT_BYTES
                && (self.schemas.len() < MAX_SCHEMAS || self.schemas.contains_key(&id)),
            "the response has reached its limit; read fewer records"
        );
        let schema = self.schemas.entry(id).or_insert_with(|| {
            let mut versions = self.state.with_id(id);
            let version = versions.find(|it| {
                self.access
                    .topic(Operation::Describe, topic_of(&it.subject))
            })?;
            Some((
                version.schema.format,
                self.state.parse(&version.schema).ok()?,
            ))
        });
        let (format, schema) = schema
            .as_ref()
            .context("the registry has no such schema, or no ACL allows Describe on it")?;
        let text = schema.decode(&payload.data)?;
        self.text_bytes += text.len();
        Ok((*format, text))
    }
}
