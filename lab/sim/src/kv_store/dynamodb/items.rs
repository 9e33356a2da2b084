//! The table's items, the changes that clients make to them, and the JSON of both.

use prost::Message as _;
use quorate_kv_store_dynamodb::stored_item_to_json;
use serde_json::{Value as Json, json};

pub const TABLE: &str = "items";
pub const ITEMS: usize = 8;

/// Each write stores its ID in its items, so no two versions of an item are equal.
pub type WriteId = u64;
/// The table at one moment.
pub type Rows = [Option<Row>; ITEMS];

/// An item's attributes, besides its key `p`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Row {
    /// `w`.
    pub write: WriteId,
    /// `n`: the number of updates since the last put.
    pub count: u64,
    /// `g`: the key of the index.
    pub group: Option<u64>,
    /// `e`: the TTL attribute, which has seconds.
    pub expires_at_ms: Option<u64>,
}

fn number(value: impl ToString) -> Json {
    json!({ "N": value.to_string() })
}

pub fn key(item: usize) -> Json {
    json!({ "p": number(item) })
}

fn attribute(item: &Json, name: &str) -> Option<f64> {
    let text = item[name]["N"].as_str()?;
    Some(text.parse().expect("a number is a decimal"))
}

/// The number of the item that has these attributes.
pub fn item_of(attributes: &Json) -> usize {
    attribute(attributes, "p").expect("an item has its key") as usize
}

pub fn decode_stored(value: &[u8]) -> Json {
    stored_item_to_json(value).expect("a stored item decodes")
}

/// The item of a stored stream record.
pub fn item_of_record(record: &[u8]) -> usize {
    #[derive(prost::Message)]
    struct StoredRecord {
        #[prost(bytes = "vec", tag = "3")]
        keys: Vec<u8>,
    }
    let record = StoredRecord::decode(record).expect("a stored record decodes");
    item_of(&decode_stored(&record.keys))
}

impl Row {
    /// `None` for an absent item. Attributes that an index does not project are 0.
    pub fn parse(item: &Json) -> Option<Self> {
        item.is_object().then(|| Self {
            write: attribute(item, "w").unwrap_or(0.0) as u64,
            count: attribute(item, "n").unwrap_or(0.0) as u64,
            group: attribute(item, "g").map(|it| it as u64),
            expires_at_ms: attribute(item, "e").map(|it| (it * 1000.0).round() as u64),
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Put {
        group: Option<u64>,
        expires_at_ms: Option<u64>,
    },
    /// Sets or removes the group, and counts itself.
    Update {
        group: Option<u64>,
    },
    Delete,
    Check,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    Always,
    Absent,
    WrittenBy(WriteId),
}

/// What a write does to one item.
#[derive(Clone, Copy, Debug)]
pub struct Change {
    pub item: usize,
    pub action: Action,
    pub condition: Condition,
}

impl Change {
    pub fn is_allowed(&self, rows: &Rows) -> bool {
        let row = rows[self.item];
        match self.condition {
            Condition::Always => true,
            Condition::Absent => row.is_none(),
            Condition::WrittenBy(write) => row.is_some_and(|it| it.write == write),
        }
    }

    pub fn apply(&self, write: WriteId, rows: &mut Rows) {
        let old = rows[self.item];
        rows[self.item] = match self.action {
            Action::Put {
                group,
                expires_at_ms,
            } => Some(Row {
                write,
                count: 0,
                group,
                expires_at_ms,
            }),
            Action::Update { group } => Some(Row {
                write,
                count: old.map_or(0, |it| it.count) + 1,
                group,
                expires_at_ms: old.and_then(|it| it.expires_at_ms),
            }),
            Action::Delete => None,
            Action::Check => old,
        };
    }

    /// The name and the parameters of this change in a transaction.
    pub fn to_json(self, write: WriteId) -> (&'static str, Json) {
        let mut body = json!({ "TableName": TABLE });
        let mut attributes = key(self.item);
        let mut values = Json::Null;
        let (name, member) = match self.action {
            Action::Put {
                group,
                expires_at_ms,
            } => {
                attributes["w"] = number(write);
                if let Some(group) = group {
                    attributes["g"] = number(group);
                }
                if let Some(at_ms) = expires_at_ms {
                    attributes["e"] = number(format!("{}.{:03}", at_ms / 1000, at_ms % 1000));
                }
                ("Put", "Item")
            }
            Action::Update { group } => {
                values = json!({ ":w": number(write), ":one": number(1) });
                body["UpdateExpression"] = "SET w = :w REMOVE g ADD n :one".into();
                if let Some(group) = group {
                    values[":g"] = number(group);
                    body["UpdateExpression"] = "SET w = :w, g = :g ADD n :one".into();
                }
                ("Update", "Key")
            }
            Action::Delete => ("Delete", "Key"),
            Action::Check => ("ConditionCheck", "Key"),
        };
        body[member] = attributes;
        match self.condition {
            Condition::Always => {}
            Condition::Absent => body["ConditionExpression"] = "attribute_not_exists(p)".into(),
            Condition::WrittenBy(expected) => {
                values[":expected"] = number(expected);
                body["ConditionExpression"] = "w = :expected".into();
            }
        }
        if !values.is_null() {
            body["ExpressionAttributeValues"] = values;
        }
        (name, body)
    }
}
