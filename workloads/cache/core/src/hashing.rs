//! The seeded hash function for keys, hash fields and set members.

use std::hash::Hasher;

use foldhash::SharedSeed;
use foldhash::fast::FoldHasher;

use crate::slot::{self, SLOTS};

/// A key with its hash and slot, computed once per request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Key<'a> {
    pub name: &'a [u8],
    pub hash: u64,
    pub slot: u16,
    pub database: u8,
}

impl Key<'_> {
    /// A fingerprint of the key and its database. Collisions are very rare.
    pub fn identity(&self) -> u64 {
        self.hash ^ (u64::from(self.database) << 16)
    }
}

/// Computes hashes and slots.
#[derive(Clone, Debug)]
pub(crate) struct Hashing {
    seed: SharedSeed,
    in_cluster: bool,
}

#[cfg(test)]
thread_local! {
    /// The number of hashes computed, by which tests measure work.
    pub(crate) static HASHER_CALLS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

impl Hashing {
    pub fn new(seed: u64, in_cluster: bool) -> Self {
        Self {
            seed: SharedSeed::from_u64(seed),
            in_cluster,
        }
    }

    /// Whether keys are indexed by their Redis Cluster slots.
    pub fn has_cluster_slots(&self) -> bool {
        self.in_cluster
    }

    pub fn hash(&self, name: &[u8]) -> u64 {
        #[cfg(test)]
        HASHER_CALLS.with(|count| count.set(count.get() + 1));
        let mut hasher = FoldHasher::with_seed(0, &self.seed);
        hasher.write(name);
        hasher.finish()
    }

    /// In standalone mode the slot comes from the hash: clients never see it, and hash tags need not be honoured.
    #[inline(always)]
    pub fn key<'a>(&self, database: u8, name: &'a [u8]) -> Key<'a> {
        let hash = self.hash(name);
        let slot = match self.in_cluster {
            true => slot::of(name),
            false => (hash >> 24) as u16 % SLOTS,
        };
        Key {
            name,
            hash,
            slot,
            database,
        }
    }
}
