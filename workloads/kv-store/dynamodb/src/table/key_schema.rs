//! The key of a table or an index, and the keys in the store that it yields.

use serde::{Deserialize, Serialize};

use crate::error::{INVALID, Result, reject, require};
use crate::layout::{self, SpaceId};
use crate::value::{Item, ScalarType, Value};

const MAX_PARTITION_KEY_BYTES: usize = 2048;
const MAX_SORT_KEY_BYTES: usize = 1024;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyAttribute {
    pub name: String,
    pub kind: ScalarType,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeySchema {
    pub id: SpaceId,
    pub partition: KeyAttribute,
    pub sort: Option<KeyAttribute>,
    /// The attributes after the first in a global index's partition key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub more_partition: Vec<KeyAttribute>,
    /// The attributes after the first in a global index's sort key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub more_sort: Vec<KeyAttribute>,
}

impl KeyAttribute {
    pub fn accepts(&self, value: &Value) -> bool {
        value.scalar().is_some_and(|(kind, _)| kind == self.kind)
    }

    /// The start of DynamoDB's complaint about an empty value.
    pub fn empty_value_message(&self) -> String {
        let noun = if self.kind == ScalarType::B {
            "binary"
        } else {
            "string"
        };
        format!("The AttributeValue for a key attribute cannot contain an empty {noun} value.")
    }
}

impl KeySchema {
    pub fn attributes(&self) -> impl Iterator<Item = &KeyAttribute> {
        self.partition_attributes().chain(self.sort_attributes())
    }

    pub fn partition_attributes(&self) -> impl Iterator<Item = &KeyAttribute> {
        std::iter::once(&self.partition).chain(&self.more_partition)
    }

    pub fn sort_attributes(&self) -> impl Iterator<Item = &KeyAttribute> {
        self.sort.iter().chain(&self.more_sort)
    }

    pub fn is_multi_attribute(&self) -> bool {
        !self.more_partition.is_empty() || !self.more_sort.is_empty()
    }

    pub fn contains(&self, name: &str) -> bool {
        self.attributes().any(|attribute| attribute.name == name)
    }

    /// Checks the type and size of a key attribute's value, and returns its sortable bytes.
    pub fn check<'a>(&self, attribute: &KeyAttribute, value: &'a Value) -> Result<&'a [u8]> {
        let KeyAttribute { name, kind } = attribute;
        let Some((_, bytes)) = value.scalar().filter(|(actual, _)| actual == kind) else {
            reject!(
                "{INVALID} Type mismatch for key {name} expected: {kind:?} actual: {}",
                value.type_name()
            );
        };
        require!(
            !bytes.is_empty(),
            "One or more parameter values are not valid. {} Key: {name}",
            attribute.empty_value_message()
        );
        if self.partition_attributes().any(|other| other == attribute) {
            check_partition_size(bytes.len())?;
        } else {
            check_sort_size(bytes.len())?;
        }
        Ok(bytes)
    }

    pub fn bytes_of<'a>(&self, attribute: &KeyAttribute, item: &'a Item) -> Result<&'a [u8]> {
        match item.get(&attribute.name) {
            Some(value) => self.check(attribute, value),
            None => reject!("{INVALID} Missing the key {} in the item", attribute.name),
        }
    }

    /// Whether the item has every key attribute, with its type.
    pub fn matches(&self, item: &Item) -> bool {
        self.attributes().all(|attribute| {
            item.get(&attribute.name)
                .is_some_and(|value| attribute.accepts(value))
        })
    }

    /// Checks the sizes of keys that consist of several attributes.
    pub fn check_total_sizes(&self, item: &Item) -> Result<()> {
        if self.is_multi_attribute() {
            let size =
                |attribute: &KeyAttribute| Some(item.get(&attribute.name)?.scalar()?.1.len());
            check_partition_size(self.partition_attributes().filter_map(size).sum())?;
            check_sort_size(self.sort_attributes().filter_map(size).sum())?;
        }
        Ok(())
    }

    /// The prefix of a partition's keys. `bytes_of` returns the checked value of an attribute.
    pub fn partition_prefix<'a>(
        &self,
        bytes_of: impl Fn(&KeyAttribute) -> Result<&'a [u8]>,
    ) -> Result<Vec<u8>> {
        if self.more_partition.is_empty() {
            return Ok(layout::partition(self.id, bytes_of(&self.partition)?));
        }
        let mut joined = Vec::new();
        for attribute in self.partition_attributes() {
            layout::push_sized(&mut joined, bytes_of(attribute)?);
        }
        Ok(layout::partition(self.id, &joined))
    }

    pub fn encode(&self, item: &Item) -> Result<Vec<u8>> {
        self.check_total_sizes(item)?;
        let mut key = self.partition_prefix(|attribute| self.bytes_of(attribute, item))?;
        for sort in self.sort_attributes() {
            layout::push_sort_key(&mut key, self.bytes_of(sort, item)?);
        }
        Ok(key)
    }
}

fn check_partition_size(bytes: usize) -> Result<()> {
    // The missing space is DynamoDB's.
    require!(
        bytes <= MAX_PARTITION_KEY_BYTES,
        "{INVALID} Size of hashkey has exceeded the maximum size limit \
         of{MAX_PARTITION_KEY_BYTES} bytes"
    );
    Ok(())
}

fn check_sort_size(bytes: usize) -> Result<()> {
    require!(
        bytes <= MAX_SORT_KEY_BYTES,
        "{INVALID} Aggregated size of all range keys has exceeded the size limit \
         of {MAX_SORT_KEY_BYTES} bytes"
    );
    Ok(())
}
