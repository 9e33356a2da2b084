//! A table's stored definition, and what it implies for an item.

mod billing;
mod definition;
pub mod description;
mod key_condition;
mod key_definition;
mod key_schema;
mod settings;
pub mod stream;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::error::{INVALID, Result, require};
use crate::layout::{self, SpaceId};
use crate::value::{Item, Value, check_item};
use billing::{Scaling, Throughput};
pub use key_condition::{KeyCondition, KeyTest};
pub use key_schema::{KeyAttribute, KeySchema};
use settings::Settings;
use stream::{Stream, StreamStatus};

/// DynamoDB ignores older expiry times, so that 0 can mean "never".
const MAX_EXPIRY_AGE_MS: u64 = 5 * 365 * 24 * 3_600_000;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Table {
    pub name: String,
    pub key: KeySchema,
    pub indexes: Vec<Index>,
    pub created_at_ms: u64,
    /// `None` for `PAY_PER_REQUEST`.
    pub throughput: Option<Throughput>,
    #[serde(default, skip_serializing_if = "Settings::is_default")]
    pub settings: Settings,
    pub is_deletion_protected: bool,
    pub ttl: Ttl,
    /// The latest stream, which may be disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<Stream>,
    pub tags: BTreeMap<String, String>,
    /// The last counts of the table and its indexes.
    pub statistics: BTreeMap<SpaceId, Statistics>,
    /// When the last count was started.
    pub counted_at_ms: u64,
    /// When this member began to read the definition, on the runtime's monotonic clock.
    #[serde(skip)]
    pub read_at: Duration,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Index {
    pub name: String,
    pub key: KeySchema,
    pub is_local: bool,
    /// The projected attributes besides the keys. `None` projects all.
    pub non_key_attributes: Option<Vec<String>>,
    pub throughput: Option<Throughput>,
    #[serde(default, skip_serializing_if = "Scaling::is_default")]
    pub scaling: Scaling,
    /// Whether older items may still lack their entries.
    pub is_backfilling: bool,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Statistics {
    pub items: usize,
    pub bytes: usize,
}

/// The TTL status, with the attribute's name. A backfill ends `Enabling` and `Disabling`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ttl {
    Disabled,
    Enabling(String),
    Enabled(String),
    Disabling(String),
}

impl Ttl {
    /// The attribute from which a write takes its expiry time.
    pub fn attribute(&self) -> Option<&str> {
        match self {
            Self::Enabling(name) | Self::Enabled(name) => Some(name),
            Self::Disabled | Self::Disabling(_) => None,
        }
    }
}

impl Index {
    fn check(&self, attribute: &KeyAttribute, value: &Value) -> Result<()> {
        let KeyAttribute { name, kind } = attribute;
        require!(
            attribute.accepts(value),
            "{INVALID} Type mismatch for Index Key {name} Expected: {kind:?} Actual: {} IndexName: {}",
            value.type_name(),
            self.name
        );
        require!(
            value.size() > 0,
            "One or more parameter values are not valid. A value specified for a secondary index \
             key is not supported. {} IndexName: {}, IndexKey: {name}",
            attribute.empty_value_message(),
            self.name
        );
        self.key.check(attribute, value).map(drop)
    }
}

impl Table {
    pub fn index(&self, name: &str) -> Option<&Index> {
        self.indexes.iter().find(|index| index.name == name)
    }

    /// The stream that records the table's writes.
    pub fn open_stream(&self) -> Option<&Stream> {
        self.stream.as_ref().filter(|stream| stream.is_open())
    }

    /// The keys of the table and of its indexes.
    pub fn schemas(&self) -> impl Iterator<Item = &KeySchema> {
        std::iter::once(&self.key).chain(self.indexes.iter().map(|index| &index.key))
    }

    /// The store's key of an item, or of its entry in an index.
    pub fn store_key(&self, index: Option<&Index>, item: &Item) -> Result<Bytes> {
        let Some(index) = index else {
            return Ok(self.key.encode(item)?.into());
        };
        let mut key = index.key.encode(item)?;
        layout::push_sized(&mut key, self.key.bytes_of(&self.key.partition, item)?);
        if let Some(sort) = &self.key.sort {
            key.extend_from_slice(self.key.bytes_of(sort, item)?);
        }
        Ok(key.into())
    }

    /// [`Self::store_key`] for a parameter that must have the key attributes and no others.
    pub fn exact_key(&self, index: Option<&Index>, key: &Item) -> Result<Bytes> {
        let is_exact = self.key.matches(key) && key.keys().all(|name| self.is_key(index, name));
        require!(
            is_exact,
            "The provided key element does not match the schema"
        );
        self.store_key(index, key)
    }

    pub fn is_key(&self, index: Option<&Index>, name: &str) -> bool {
        self.key.contains(name) || index.is_some_and(|index| index.key.contains(name))
    }

    pub fn is_projected(&self, index: &Index, name: &str) -> bool {
        self.is_key(Some(index), name)
            || index
                .non_key_attributes
                .as_ref()
                .is_none_or(|names| names.iter().any(|other| other == name))
    }

    /// An item's entry in an index. It has none if a key attribute is missing or invalid.
    pub fn entry(&self, index: &Index, item: &Item) -> Option<(Bytes, Item)> {
        let key = self.store_key(Some(index), item).ok()?;
        let projected = item
            .iter()
            .filter(|(name, _)| self.is_projected(index, name));
        Some((
            key,
            projected
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect(),
        ))
    }

    /// Checks an item's limits and index keys. It may keep an invalid key that predates its index.
    pub fn check(&self, item: &Item, old: Option<&Item>) -> Result<()> {
        for index in &self.indexes {
            for attribute in index.key.attributes() {
                if let Some(value) = item.get(&attribute.name)
                    && old.and_then(|old| old.get(&attribute.name)) != Some(value)
                {
                    index.check(attribute, value)?;
                    index.key.check_total_sizes(item)?;
                }
            }
        }
        check_item(item)
    }

    pub fn expires_at_ms(&self, item: &Item, now_ms: u64) -> Option<u64> {
        let Value::Number(seconds) = item.get(self.ttl.attribute()?)? else {
            return None;
        };
        let seconds: f64 = seconds
            .to_string()
            .parse()
            .expect("a number prints as a decimal");
        // The cast saturates.
        let at_ms = (seconds * 1000.0) as u64;
        (now_ms.saturating_sub(MAX_EXPIRY_AGE_MS)..u64::MAX)
            .contains(&at_ms)
            .then_some(at_ms)
    }

    pub fn finish_backfill(&mut self) {
        if let Some(stream) = self.stream.as_mut().filter(|stream| stream.is_open()) {
            stream.status = StreamStatus::Enabled;
        }
        for index in &mut self.indexes {
            index.is_backfilling = false;
        }
        self.ttl = self
            .ttl
            .attribute()
            .map_or(Ttl::Disabled, |name| Ttl::Enabled(name.into()));
    }
}
