//! The origins of read-through and write-through keys. The caller sends the requests.
//!
//! A value's TTL is its fresh time plus its stale time, and it is stale once only the stale time is left. Freshness therefore
//! needs no state of its own, and survives failover and slot migration.

use serde::{Deserialize, Serialize};

use crate::Millis;

/// An HTTP service that owns the keys with a prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Origin {
    /// The start of its keys.
    pub prefix: String,
    /// The base URL.
    pub url: String,
    /// How long a value is fresh.
    pub ttl_seconds: u32,
    /// For how much longer it is served if the origin fails.
    pub stale_seconds: u32,
    /// The time limit of a request.
    pub timeout_ms: u32,
    /// Whether writes go to the origin first.
    pub write_through: bool,
}

impl Origin {
    /// The index of the origin with the longest prefix of a key. Origins serve only database 0.
    pub(crate) fn find(origins: &[Self], database: u8, key: &[u8]) -> Option<usize> {
        let matching = (0..origins.len())
            .filter(|at| database == 0 && key.starts_with(origins[*at].prefix.as_bytes()));
        matching.max_by_key(|at| origins[*at].prefix.len())
    }

    /// The expiry of a value that is stored now.
    pub(crate) fn expiry(&self, now: Millis) -> Millis {
        now + (Millis::from(self.ttl_seconds) + Millis::from(self.stale_seconds)) * 1000
    }

    /// The expiry that makes a value stale, but keeps it while a write waits for a connection and for the response.
    pub(crate) fn expiry_during_write(&self, now: Millis) -> Millis {
        now + (Millis::from(self.stale_seconds) * 1000).max(2 * Millis::from(self.timeout_ms))
    }

    /// When a value with this expiry becomes stale.
    pub(crate) fn fresh_until(&self, expires: Millis) -> Millis {
        expires.saturating_sub(Millis::from(self.stale_seconds) * 1000)
    }

    pub(crate) fn is_stale(&self, expires: Option<Millis>, now: Millis) -> bool {
        expires.is_some_and(|at| self.fresh_until(at) <= now)
    }
}
