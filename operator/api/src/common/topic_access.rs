//! The rights of an application's generated user in a CommitLog.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What an application may use. Each entry is a name, or a prefix followed by `*`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TopicAccess {
    /// The topics that it reads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read: Vec<String>,
    /// The topics that it writes. It may also create them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub write: Vec<String>,
    /// Its consumer groups. For a WebApp that reads, the default is the WebApp's name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    /// Its transactional IDs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub transactional_ids: Vec<String>,
}

impl TopicAccess {
    /// The rights of both, sorted and without duplicates.
    #[must_use]
    pub fn union(mut self, other: &Self) -> Self {
        for (names, more) in [
            (&mut self.read, &other.read),
            (&mut self.write, &other.write),
            (&mut self.groups, &other.groups),
            (&mut self.transactional_ids, &other.transactional_ids),
        ] {
            names.extend_from_slice(more);
            names.sort();
            names.dedup();
        }
        self
    }

    /// Whether it has every entry of `other`.
    #[must_use]
    pub fn includes(&self, other: &Self) -> bool {
        self.clone().union(other) == Self::default().union(self)
    }
}
