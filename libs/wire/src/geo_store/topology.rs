//! The topology file of a GeoStore. The operator writes it from the spec, and members reload it.

use serde::{Deserialize, Serialize};

/// The placeholder for a member's ordinal in [`Region::address_pattern`].
pub const ORDINAL: &str = "{ordinal}";

/// All regions of a store, including those of other resources.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Topology {
    pub regions: Vec<Region>,
    /// Whether the store is new, so that an empty member need not wait for those that it cannot reach.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub bootstrap: bool,
    /// Whether members may move keys to the partition of their hash tag, which ends the chance to
    /// roll back to release 4.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hash_tags: bool,
}

/// One region.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Region {
    /// Its name, unique in the store.
    pub name: String,
    /// The members on its ring are those with a lower ordinal. A member with a higher one hands off its data.
    pub members: u32,
    /// How many members with the next ordinals still exist. Pruning waits for them, because they may have accepted writes.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub leaving: u32,
    /// Copies of each key in the region, at most one per member. Unused for a region of another resource.
    #[serde(default)]
    pub replication_factor: u32,
    /// For a region of this resource: the members' `HOST:PORT`, with [`ORDINAL`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address_pattern: Option<String>,
    /// For a region of another resource: each member's `HOST:PORT`, by ordinal.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub endpoints: Vec<String>,
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl Topology {
    /// The region with this name.
    #[must_use]
    pub fn region(&self, name: &str) -> Option<&Region> {
        self.regions.iter().find(|region| region.name == name)
    }

    /// The `HOST:PORT` of a member's replication listener.
    #[must_use]
    pub fn address(&self, region: &str, ordinal: u32) -> Option<String> {
        let region = self.region(region)?;
        match &region.address_pattern {
            Some(pattern) => Some(pattern.replace(ORDINAL, &ordinal.to_string())),
            None => region.endpoints.get(ordinal as usize).cloned(),
        }
    }
}
