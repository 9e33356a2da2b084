//! The JSON form of attribute values, such as `{"N": "1"}`.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Serialize, Serializer};
use serde_json::Value as Json;

use super::{Item, ScalarType, Value};
use crate::error::{Error, INVALID, Result, reject, require};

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
        let (Some((tag, content)), None) = (members.next(), members.next()) else {
            reject!("Supplied AttributeValue must contain exactly one of the supported datatypes");
        };
        match (tag.as_str(), content) {
            ("NULL", Json::Bool(true)) => Ok(Self::Null),
            ("NULL", Json::Bool(false)) => {
                reject!("{INVALID} Null attribute value types must have the value of true")
            }
            ("BOOL", Json::Bool(value)) => Ok(Self::Bool(value)),
            ("S", content) => scalar(ScalarType::S, content),
            ("N", content) => scalar(ScalarType::N, content),
            ("B", content) => scalar(ScalarType::B, content),
            ("SS", Json::Array(elements)) => set(ScalarType::S, "string", elements),
            ("NS", Json::Array(elements)) => set(ScalarType::N, "number", elements),
            ("BS", Json::Array(elements)) => set(ScalarType::B, "binary", elements),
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

fn set(kind: ScalarType, noun: &str, elements: Vec<Json>) -> Result<Value> {
    // The article and the double space are DynamoDB's.
    require!(
        !elements.is_empty(),
        "{INVALID} An {noun} set  may not be empty"
    );
    let mut set = BTreeSet::new();
    for element in elements {
        require!(
            set.insert(scalar(kind, element)?),
            "{INVALID} Input collection contains duplicates"
        );
    }
    Ok(Value::Set(kind, set))
}
