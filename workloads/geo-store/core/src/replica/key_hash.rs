//! The hashes that place a key: see [`super::location`].

use quorate_resp::hash_tag;

use crate::api::Command;

#[derive(Clone, Copy)]
pub(crate) struct KeyHash {
    pub key: u64,
    pub tag: Option<u64>,
}

impl KeyHash {
    pub fn of(key: &[u8]) -> Self {
        Self {
            key: crate::ring::hash(key),
            tag: hash_tag(key).map(crate::ring::hash),
        }
    }

    /// The hashes of a command's key, or of the first one in a pipeline. A scan has none.
    pub fn of_command(command: &Command) -> Option<Self> {
        match command {
            Command::Key { key, .. } => Some(Self::of(key)),
            Command::Redis(pipeline) => Some(Self {
                key: pipeline.key_hash.unwrap_or(0),
                tag: pipeline.tag_hash,
            }),
            Command::Scan { .. } => None,
        }
    }
}
