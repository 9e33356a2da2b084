//! Turns the JSON form of an operation into a command, for single requests and for the entries of a batch.

use bytes::Bytes;
use quorate_geo_store_core::api::{
    Command, DEFAULT_PAGE_LIMIT, DataType, MAX_DEPTH, Operation, Step,
};
use quorate_geo_store_core::proto::bounds::MAX_FIELDS;
use quorate_geo_store_core::token::Tokens;
use quorate_server_base::fault_hooks::unix_time;
use quorate_server_base::http::problem::{ApiError, bad_request};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use strum::VariantArray;
use utoipa::ToSchema;

use super::fields::{Fields, List, Text};
use super::problem::from_error;

/// An operation's name: the `op` of a batch entry.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Op {
    Get,
    Put,
    Delete,
    Increment,
    Add,
    Remove,
    Expire,
}

/// A key, and a path into its maps.
pub struct Target {
    pub key: Bytes,
    pub path: Vec<Bytes>,
}

impl Target {
    /// The command that runs these operations on the target.
    pub fn command(&self, operations: impl IntoIterator<Item = Operation>) -> Command {
        let steps = operations.into_iter().map(|operation| Step {
            path: self.path.clone(),
            operation,
        });
        Command::Key {
            key: self.key.clone(),
            steps: steps.collect(),
        }
    }
}

/// Parses one entry of a batch.
pub fn batch_entry(mut fields: Fields, tokens: &Tokens) -> Result<(Target, Command), ApiError> {
    let op = fields.required("op")?;
    let Text(key) = fields.required("key")?;
    let path = fields.optional::<List<Text, MAX_DEPTH>>("field")?;
    let target = Target {
        key,
        path: path.map(bytes).unwrap_or_default(),
    };
    let idempotency_key = match op {
        Op::Increment => fields.optional("idempotencyKey")?.map(|Text(key)| key),
        _ => None,
    };
    let command = command(op, &target, fields, idempotency_key, tokens)?;
    Ok((target, command))
}

/// Builds a command from all remaining fields. Its first outcome is the one to report.
pub fn command(
    op: Op,
    target: &Target,
    mut fields: Fields,
    idempotency_key: Option<Bytes>,
    tokens: &Tokens,
) -> Result<Command, ApiError> {
    let mut expiry = None;
    let data_type = match op {
        Op::Delete | Op::Remove | Op::Expire => None,
        _ => data_type(
            fields
                .optional::<String>("type")?
                .as_deref()
                .map(str::as_bytes),
        )?,
    };
    let elements = |fields: &mut Fields| {
        fields
            .required::<List<Text, MAX_FIELDS>>("elements")
            .map(bytes)
    };
    let operation = match op {
        Op::Get => Operation::Get {
            data_type,
            after: fields.optional("after")?.map(|Text(after)| after),
            limit: page_limit(fields.optional("limit")?)?,
        },
        Op::Put => {
            expiry = fields
                .optional("ttlMs")?
                .map(|ttl_ms| expire(target, Some(ttl_ms)))
                .transpose()?;
            let context = fields.optional::<String>("context")?;
            let context = context.map(|it| tokens.decode_context(&target.key, &target.path, &it));
            Operation::Set {
                data_type,
                value: register_value(&fields.required::<Box<RawValue>>("value")?, data_type)?,
                context: context
                    .transpose()
                    .map_err(|it| from_error(it).field("context"))?,
                timestamp_ms: fields.optional("timestampMs")?,
            }
        }
        Op::Delete => Operation::Delete,
        Op::Increment => Operation::Increment {
            data_type,
            by: fields.optional("by")?.unwrap_or(1),
            idempotency_key,
        },
        Op::Add => Operation::Add {
            data_type,
            elements: elements(&mut fields)?,
        },
        Op::Remove => Operation::Remove(elements(&mut fields)?),
        Op::Expire => expire(target, fields.required("ttlMs")?)?,
    };
    fields.finish()?;
    Ok(target.command([operation].into_iter().chain(expiry)))
}

/// Parses the `type` field or parameter.
pub fn data_type(name: Option<&[u8]>) -> Result<Option<DataType>, ApiError> {
    let parsed = name.map(|name| String::from_utf8_lossy(name).parse());
    parsed.transpose().map_err(|_| {
        let names: Vec<_> = DataType::VARIANTS.iter().map(DataType::to_string).collect();
        bad_request("type", format!("It must be one of {}.", names.join(", ")))
    })
}

/// Checks the `limit` field or parameter.
pub fn page_limit(limit: Option<usize>) -> Result<usize, ApiError> {
    match limit {
        Some(0) => Err(bad_request("limit", "It must be at least 1.")),
        limit => Ok(limit.unwrap_or(DEFAULT_PAGE_LIMIT)),
    }
}

fn bytes<const MAX: usize>(list: List<Text, MAX>) -> Vec<Bytes> {
    list.0.into_iter().map(|Text(bytes)| bytes).collect()
}

fn expire(target: &Target, ttl_ms: Option<u64>) -> Result<Operation, ApiError> {
    if !target.path.is_empty() {
        return Err(bad_request("field", "Only a whole key can expire."));
    }
    let now = unix_time();
    let at_ms = ttl_ms.map(|ttl_ms| {
        let at_ms = i64::try_from(now.as_millis() + u128::from(ttl_ms)).ok();
        let at_ms = at_ms.filter(|&it| jiff::Timestamp::from_millisecond(it).is_ok());
        at_ms
            .map(i64::cast_unsigned)
            .ok_or_else(|| bad_request("ttlMs", "The key must expire before the year 9999."))
    });
    Ok(Operation::Expire(at_ms.transpose()?))
}

/// The bytes to store. A string or `{"base64": ...}` is stored as its bytes, and any other value as its JSON text. So
/// `{"value": 5}` is what `SET key 5` writes, and also fits an existing max or min register.
fn register_value(value: &RawValue, data_type: Option<DataType>) -> Result<Bytes, ApiError> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Binary {
        #[serde(rename = "base64")]
        _base64: IgnoredAny,
    }

    let json = value.get();
    let is_binary = || {
        data_type != Some(DataType::JsonRegister) && serde_json::from_str::<Binary>(json).is_ok()
    };
    if json == "null" {
        Err(bad_request(
            "value",
            "A register cannot hold null. Delete the key instead.",
        ))
    } else if json.starts_with('"') || (json.starts_with('{') && is_binary()) {
        let text = serde_json::from_str(json).map(|Text(bytes)| bytes);
        text.map_err(|error| bad_request("value", format!("{error}.")))
    } else {
        Ok(Bytes::copy_from_slice(json.as_bytes()))
    }
}
