//! The JSON form of outcomes. It is written directly, because `serde_json::Value` cannot hold a counter beyond 64 bits.

use bytes::Bytes;
use jiff::Timestamp;
use quorate_geo_store_core::api::{DataType, Item, Outcome, Value};
use quorate_geo_store_core::replica::Conflict;
use quorate_geo_store_core::token::Tokens;
use quorate_server_base::http::base64::Base64;
use quorate_server_base::http::problem::{ApiError, internal};
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::json;
use serde_json::value::RawValue;

use super::operation::Target;
use super::problem::not_found;

/// The response body of an operation.
pub fn outcome(
    tokens: &Tokens,
    target: &Target,
    outcome: Option<&Outcome>,
) -> Result<Vec<u8>, ApiError> {
    match outcome {
        Some(Outcome::Done) => Ok(b"{}".into()),
        Some(Outcome::Count(count)) => Ok(format!(r#"{{"count":{count}}}"#).into()),
        Some(Outcome::Counter(value)) => Ok(format!(r#"{{"value":{value}}}"#).into()),
        Some(Outcome::Value(Some(found))) => Ok(item(tokens, target, found)),
        Some(Outcome::Value(None)) => Err(not_found()),
        _ => Err(internal("A replica sent an unexpected response.")),
    }
}

/// An item that was read from `target`, on one line.
pub fn item(tokens: &Tokens, target: &Target, item: &Item) -> Vec<u8> {
    let mut json = encode(&ItemJson {
        tokens,
        key: &target.key,
        path: target.path.clone(),
        item,
        name: None,
    });
    // A JSON register may contain line breaks between its tokens.
    if json.contains(&b'\n') || json.contains(&b'\r') {
        json.retain(|byte| !matches!(byte, b'\n' | b'\r'));
    }
    json
}

/// A page of a scan. The last page has no cursor.
pub fn keys(keys: &[(Bytes, DataType)], cursor: u32) -> Vec<u8> {
    #[derive(Serialize)]
    struct Key<'a> {
        key: Text<'a>,
        r#type: &'static str,
    }

    #[derive(Serialize)]
    struct Page<'a> {
        keys: Vec<Key<'a>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        cursor: Option<u32>,
    }

    let keys = keys.iter().map(|(key, data_type)| Key {
        key: Text(key),
        r#type: data_type.into(),
    });
    encode(&Page {
        keys: keys.collect(),
        cursor: (cursor != 0).then_some(cursor),
    })
}

/// The conflict log.
pub fn conflicts(conflicts: &[Conflict]) -> Vec<u8> {
    let conflicts = conflicts.iter().map(|conflict| {
        json!({
            "at": time(conflict.at_ms),
            "kind": <&str>::from(conflict.kind),
            "key": Text(&conflict.key),
            "field": texts(&conflict.path),
            "types": type_names(&conflict.data_types),
            "discarded": texts(&conflict.discarded),
        })
    });
    encode(&json!({"conflicts": conflicts.collect::<Vec<_>>()}))
}

/// An error inside a successful response: in a batch, or at the end of a watch.
pub fn error(error: &ApiError) -> Vec<u8> {
    encode(&json!({"error": error.problem}))
}

/// Serializes a value whose object keys are all strings, which cannot fail.
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("object keys are strings")
}

/// Bytes as a string, or as `{"base64": "..."}` if they are not UTF-8.
struct Text<'a>(&'a Bytes);

impl Serialize for Text<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match str::from_utf8(self.0) {
            Ok(text) => serializer.serialize_str(text),
            Err(_) => serializer.collect_map([("base64", Base64(self.0.clone()))]),
        }
    }
}

fn texts(list: &[Bytes]) -> Vec<Text<'_>> {
    list.iter().map(Text).collect()
}

fn type_names(types: &[DataType]) -> Vec<&'static str> {
    types.iter().map(Into::into).collect()
}

/// A time for RFC 3339, which ends with the year 9999.
fn time(unix_ms: u64) -> Timestamp {
    let time = unix_ms
        .try_into()
        .ok()
        .and_then(|it| Timestamp::from_millisecond(it).ok());
    time.unwrap_or(Timestamp::MAX)
}

struct ItemJson<'a> {
    tokens: &'a Tokens,
    key: &'a [u8],
    path: Vec<Bytes>,
    item: &'a Item,
    /// The name of a map field, if it is not UTF-8 and so cannot be an object key.
    name: Option<&'a Bytes>,
}

impl<'a> ItemJson<'a> {
    fn serialize_fields<M: SerializeMap>(
        &self,
        fields: &'a [(Bytes, Item)],
        map: &mut M,
    ) -> Result<(), M::Error> {
        let (mut named, mut binary) = (std::collections::BTreeMap::new(), Vec::new());
        for (name, item) in fields {
            let path = [&self.path[..], std::slice::from_ref(name)].concat();
            let field = ItemJson {
                path,
                item,
                name: None,
                ..*self
            };
            match str::from_utf8(name) {
                Ok(name) => drop(named.insert(name, field)),
                Err(_) => binary.push(ItemJson {
                    name: Some(name),
                    ..field
                }),
            }
        }
        map.serialize_entry("value", &named)?;
        if !binary.is_empty() {
            map.serialize_entry("binaryFields", &binary)?;
        }
        Ok(())
    }
}

impl Serialize for ItemJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Item {
            description,
            value,
            next,
        } = self.item;
        let mut map = serializer.serialize_map(None)?;
        if let Some(name) = self.name {
            map.serialize_entry("field", &Text(name))?;
        }
        map.serialize_entry("type", <&str>::from(description.data_type))?;
        match value {
            Value::Counter(value) => map.serialize_entry("value", value)?,
            Value::Register(value) => match as_json(description.data_type, value) {
                Some(json) => map.serialize_entry("value", json)?,
                None => map.serialize_entry("value", &Text(value))?,
            },
            Value::Siblings(values, context) => {
                map.serialize_entry("value", &texts(values))?;
                map.serialize_entry(
                    "context",
                    &self.tokens.encode_context(self.key, &self.path, context),
                )?;
            }
            Value::Set(elements) => map.serialize_entry("value", &texts(elements))?,
            Value::Map(fields) => self.serialize_fields(fields, &mut map)?,
        }
        if let Some(at_ms) = description.expires_at_ms {
            map.serialize_entry("expiresAt", &time(at_ms))?;
        }
        if !description.conflicting_types.is_empty() {
            map.serialize_entry(
                "conflictingTypes",
                &type_names(&description.conflicting_types),
            )?;
        }
        if let Some(next) = next {
            map.serialize_entry("next", &Text(next))?;
        }
        map.end()
    }
}

/// The value of a max, min or JSON register as JSON, with all its digits.
fn as_json(data_type: DataType, value: &[u8]) -> Option<&RawValue> {
    match data_type {
        DataType::MaxRegister | DataType::MinRegister | DataType::JsonRegister => {
            serde_json::from_slice(value).ok()
        }
        _ => None,
    }
}
