//! The JSON form of attribute values, such as `{"N": "1"}`.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Serialize, Serializer};
use serde_json::Value as Json;

use super::{Item, ScalarType, Value};
use crate::error::{Error, INVALID, Result, reject, require};

const ONE_TYPE: &str = "must contain exactly one of the supported datatypes";

pub fn item_from_json(json: Json) -> Result<Item> {
    let Json::Object(members) = json else {
        return Err(Error::serialization("Expected a map of AttributeValues"));
    };
    members
        .into_iter()
        .map(|(name, json)| Ok((name, Value::from_json(json)?)))
        .collect()
}

pub fn item_to_json(item: Item) -> Json {
    serde_json::to_value(item).expect("an item is representable as JSON")
}

impl Value {
    pub fn from_json(json: Json) -> Result<Self> {
        let Json::Object(members) = json else {
            return Err(Error::serialization("An AttributeValue must be an object"));
        };
        let mut members = members
            .into_iter()
            .filter(|(_, content)| !content.is_null());
        let Some((tag, content)) = members.next() else {
            reject!("Supplied AttributeValue is empty, {ONE_TYPE}");
        };
        require!(
            members.next().is_none(),
            "Supplied AttributeValue has more than one datatypes set, {ONE_TYPE}"
        );
        match (tag.as_str(), content) {
            ("NULL", Json::Bool(true)) => Ok(Self::Null),
            ("NULL", Json::Bool(false)) => {
                reject!("{INVALID} Null attribute value types must have the value of true")
            }
            ("BOOL", Json::Bool(value)) => Ok(Self::Bool(value)),
            ("S", content) => scalar(ScalarType::S, content),
            ("N", content) => scalar(ScalarType::N, content),
            ("B", content) => scalar(ScalarType::B, content),
            ("SS", Json::Array(elements)) => set(ScalarType::S, elements),
            ("NS", Json::Array(elements)) => set(ScalarType::N, elements),
            ("BS", Json::Array(elements)) => set(ScalarType::B, elements),
            ("L", Json::Array(elements)) => elements
                .into_iter()
                .map(Self::from_json)
                .collect::<Result<_>>()
                .map(Self::List),
            ("M", content) => item_from_json(content).map(Self::Map),
            _ => Err(Error::serialization(format!(
                "Malformed AttributeValue of type {tag:.20}"
            ))),
        }
    }
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_map([(self.type_name(), Untagged(self))])
    }
}

/// A value without its type, as in a set.
struct Untagged<'a>(&'a Value);

impl Serialize for Untagged<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Null => out.serialize_bool(true),
            Value::Bool(value) => out.serialize_bool(*value),
            Value::String(text) => out.serialize_str(text),
            Value::Number(number) => out.collect_str(number),
            Value::Binary(bytes) => out.serialize_str(&STANDARD.encode(bytes)),
            Value::Set(_, elements) => out.collect_seq(elements.iter().map(Untagged)),
            Value::List(elements) => elements.serialize(out),
            Value::Map(members) => members.serialize(out),
        }
    }
}

fn scalar(kind: ScalarType, content: Json) -> Result<Value> {
    let Json::String(text) = content else {
        return Err(Error::serialization(format!(
            "A value of type {kind:?} must be a JSON string"
        )));
    };
    match kind {
        ScalarType::S => Ok(Value::String(text)),
        ScalarType::N => text.parse().map(Value::Number),
        ScalarType::B => STANDARD
            .decode(text)
            .map(Value::Binary)
            .map_err(|error| Error::serialization(format!("Invalid Base64: {error}"))),
    }
}

/// The articles and the spaces in the messages are DynamoDB's.
fn set(kind: ScalarType, elements: Vec<Json>) -> Result<Value> {
    if elements.is_empty() {
        match kind {
            ScalarType::S => reject!("{INVALID} An string set  may not be empty"),
            ScalarType::N => reject!("{INVALID} An number set  may not be empty"),
            ScalarType::B => reject!("{INVALID} Binary sets should not be empty"),
        }
    }
    let values = elements.iter().map(|element| scalar(kind, element.clone()));
    let set: BTreeSet<_> = values.collect::<Result<_>>()?;
    if set.len() < elements.len() {
        let all = Vec::from_iter(elements.iter().filter_map(Json::as_str)).join(", ");
        match kind {
            ScalarType::S => {
                reject!("{INVALID} Input collection [{all:.1024}] contains duplicates.")
            }
            ScalarType::N => reject!("Input collection contains duplicates"),
            ScalarType::B => {
                reject!("{INVALID} Input collection [{all:.1024}]of type BS contains duplicates.")
            }
        }
    }
    Ok(Value::Set(kind, set))
}
