//! A stream's definition, and the lineage of its shards.

use std::collections::BTreeMap;

use quorate_kv_store_core::changelog::Changelog;
use serde::{Deserialize, Serialize};

/// How long records, closed shards and disabled streams are kept.
pub const RETENTION_MS: u64 = 24 * 3_600_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stream {
    pub id: u64,
    pub view: View,
    pub created_at_ms: u64,
    pub status: StreamStatus,
    /// The shards that have split, and when.
    pub splits: BTreeMap<Shard, u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StreamStatus {
    /// Writes and expiry times from before the stream may still take effect. A backfill ends it.
    Enabling,
    Enabled,
    Disabled {
        at_ms: u64,
    },
}

/// `StreamViewType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum View {
    NewImage,
    OldImage,
    NewAndOldImages,
    KeysOnly,
}

/// The partitions whose hashes begin with the bits after this number's leading 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Shard(pub u32);

impl Shard {
    pub const ROOT: Self = Self(1);

    pub fn depth(self) -> u32 {
        self.0.ilog2()
    }

    pub fn parent(self) -> Option<Self> {
        (self != Self::ROOT).then_some(Self(self.0 / 2))
    }

    fn children(self) -> [Self; 2] {
        [Self(2 * self.0), Self(2 * self.0 + 1)]
    }
}

impl Stream {
    pub fn is_open(&self) -> bool {
        !matches!(self.status, StreamStatus::Disabled { .. })
    }

    pub fn disable(&mut self, at_ms: u64) {
        if self.is_open() {
            self.status = StreamStatus::Disabled { at_ms };
        }
    }

    /// The creation time, which tells a table's streams apart.
    pub fn label(&self) -> String {
        let time = jiff::Timestamp::from_millisecond(self.created_at_ms as i64);
        time.expect("the time is from the clock")
            .strftime("%Y-%m-%dT%H:%M:%S%.3f")
            .to_string()
    }

    pub fn log(&self, shard: Shard) -> Changelog {
        Changelog::new(self.id, shard.0)
    }

    /// All shards that have existed.
    pub fn shards(&self) -> impl Iterator<Item = Shard> {
        let children = self.splits.keys().copied().flat_map(Shard::children);
        std::iter::once(Shard::ROOT).chain(children)
    }

    pub fn open_shards(&self) -> Vec<Shard> {
        self.shards()
            .filter(|shard| self.closed_at_ms(*shard).is_none())
            .collect()
    }

    /// The newest shard of the partition with this hash.
    pub fn shard_of(&self, hash: u32) -> Shard {
        let mut shard = Shard::ROOT;
        while self.splits.contains_key(&shard) {
            shard = shard.children()[(hash << shard.depth() >> 31) as usize];
        }
        shard
    }

    /// Replaces a shard with its two children, unless it is closed.
    pub fn split(&mut self, shard: Shard, now_ms: u64) {
        if self.open_shards().contains(&shard) {
            // New IDs sort last whatever the clock says, so paging through shards misses none.
            let latest = self.splits.values().max().unwrap_or(&self.created_at_ms);
            self.splits.insert(shard, now_ms.max(latest + 1));
        }
    }

    pub fn closed_at_ms(&self, shard: Shard) -> Option<u64> {
        match (self.splits.get(&shard), self.status) {
            (Some(&at_ms), _) | (None, StreamStatus::Disabled { at_ms }) => Some(at_ms),
            (None, _) => None,
        }
    }

    /// AWS's adapter for the Kinesis Client Library reads the creation time from the ID.
    pub fn shard_id(&self, shard: Shard) -> String {
        let created_at_ms = shard
            .parent()
            .map_or(self.created_at_ms, |parent| self.splits[&parent]);
        format!("shardId-{created_at_ms:020}-{:08x}", shard.0)
    }
}
