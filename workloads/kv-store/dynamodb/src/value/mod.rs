//! Items and attribute values.

pub mod codec;
mod json;
mod number;

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::error::{Result, require};
pub use json::{item_from_json, item_to_json};
pub use number::Number;

const MAX_ITEM_BYTES: usize = 400 << 10;
const MAX_DEPTH: usize = 32;

pub type Item = BTreeMap<String, Value>;

/// The type of a key attribute or of a set's elements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ScalarType {
    S,
    N,
    B,
}

/// An attribute value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    Null,
    Bool(bool),
    String(String),
    Number(Number),
    Binary(Vec<u8>),
    /// One or more values of this type.
    Set(ScalarType, BTreeSet<Value>),
    List(Vec<Value>),
    Map(Item),
}

impl Value {
    pub const TYPE_NAMES: [&str; 10] = ["NULL", "BOOL", "S", "N", "B", "SS", "NS", "BS", "L", "M"];

    pub fn type_name(&self) -> &'static str {
        match self {
            Self::Null => "NULL",
            Self::Bool(_) => "BOOL",
            Self::String(_) => "S",
            Self::Number(_) => "N",
            Self::Binary(_) => "B",
            Self::Set(ScalarType::S, _) => "SS",
            Self::Set(ScalarType::N, _) => "NS",
            Self::Set(ScalarType::B, _) => "BS",
            Self::List(_) => "L",
            Self::Map(_) => "M",
        }
    }

    /// The type of a string, number or binary, and bytes that sort as the value does.
    pub fn scalar(&self) -> Option<(ScalarType, &[u8])> {
        match self {
            Self::String(text) => Some((ScalarType::S, text.as_bytes())),
            Self::Number(number) => Some((ScalarType::N, number.as_bytes())),
            Self::Binary(bytes) => Some((ScalarType::B, bytes)),
            _ => None,
        }
    }

    /// The order in expressions. Only scalars of the same type have one.
    pub fn compare(&self, other: &Self) -> Option<Ordering> {
        let (left, right) = (self.scalar()?, other.scalar()?);
        (left.0 == right.0).then(|| left.1.cmp(right.1))
    }

    /// The size that counts towards DynamoDB's limits.
    pub fn size(&self) -> usize {
        match self {
            Self::Null | Self::Bool(_) => 1,
            Self::String(text) => text.len(),
            Self::Number(number) => number.size(),
            Self::Binary(bytes) => bytes.len(),
            Self::Set(_, elements) => elements.iter().map(Self::size).sum(),
            Self::List(elements) => {
                3 + elements.len() + elements.iter().map(Self::size).sum::<usize>()
            }
            Self::Map(members) => 3 + members.len() + item_size(members),
        }
    }

    fn depth(&self) -> usize {
        let below = match self {
            Self::List(elements) => elements.iter().map(Self::depth).max(),
            Self::Map(members) => members.values().map(Self::depth).max(),
            _ => return 0,
        };
        1 + below.unwrap_or(0)
    }
}

/// The size that counts towards DynamoDB's limits.
pub fn item_size(item: &Item) -> usize {
    item.iter()
        .map(|(name, value)| name.len() + value.size())
        .sum()
}

/// Checks the size of an update's result, or of a part of it.
pub fn check_updated_size(size: usize) -> Result<()> {
    require!(
        size <= MAX_ITEM_BYTES,
        "Item size to update has exceeded the maximum allowed size"
    );
    Ok(())
}

/// Checks the limits of an item that is about to be stored.
pub fn check_item(item: &Item) -> Result<()> {
    require!(
        !item.contains_key(""),
        "An attribute name must not be empty"
    );
    require!(
        item.values().all(|value| value.depth() <= MAX_DEPTH),
        "Nesting Levels have exceeded supported limits"
    );
    require!(
        item_size(item) <= MAX_ITEM_BYTES,
        "Item size has exceeded the maximum allowed size"
    );
    Ok(())
}

/// Decodes the stored value of an item or an index entry, as the API would return it.
pub fn stored_item_to_json(value: &[u8]) -> Result<serde_json::Value> {
    codec::decode(value).map(item_to_json)
}
