//! The nodes of another system, such as etcd or Redis, as a plan describes them.

use std::collections::BTreeMap;
use std::num::{NonZeroU8, NonZeroU16};

use serde::Deserialize;

/// One or more nodes with the same command. The values of `command`, `env`, `files` and `peer` may
/// contain placeholders such as `{address}`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExternalNode {
    /// The nodes are named `NAME-0`, `NAME-1` and so on.
    pub name: String,
    /// The number of nodes. One by default.
    pub count: Option<NonZeroU8>,
    /// The port for clients.
    pub port: NonZeroU16,
    /// Further TCP ports that other nodes connect to.
    #[serde(default)]
    pub peer_ports: Vec<NonZeroU16>,
    /// The program and its arguments. It must stay in the foreground.
    pub command: Vec<String>,
    /// Variables added to the lab's environment.
    #[serde(default)]
    pub env: BTreeMap<String, String>,
    /// Files written to the data folder before the first start, by name.
    #[serde(default)]
    pub files: BTreeMap<String, String>,
    /// A node's entry in `{peers}`.
    pub peer: Option<String>,
}

impl ExternalNode {
    /// The names of the nodes.
    pub fn names(&self) -> Vec<String> {
        let indices = 0..self.count.map_or(1, NonZeroU8::get);
        indices
            .map(|index| format!("{}-{index}", self.name))
            .collect()
    }
}
