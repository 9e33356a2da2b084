//! The Cache's eviction policies (`maxmemory-policy`), and the trait that they implement.

mod arc;
mod ghost;
#[cfg(test)]
mod hit_ratio_tests;
mod lfu;
mod lru;
mod s3fifo;
mod sieve;

use std::fmt;
use std::str::FromStr;

use crate::memory::{EntryAddr, Pages};

const DISABLED: &str = "noeviction";

/// The eviction policy (`maxmemory-policy`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Eviction {
    /// S3-FIFO: evicts one-hit keys quickly and keeps reused ones. Close to the best policy on most workloads.
    #[default]
    S3Fifo,
    /// Least recently used.
    Lru,
    /// Least frequently used, with aging.
    Lfu,
    /// ARC: balances recency and frequency adaptively.
    Arc,
    /// SIEVE: evicts an entry that was not accessed since the hand last passed it.
    Sieve,
    /// `noeviction`: writes are refused at the memory limit.
    Disabled,
}

impl Eviction {
    /// The policies that evict, with their names.
    pub const ALL: [(Self, &'static str); 5] = [
        (Self::S3Fifo, "s3fifo"),
        (Self::Lru, "lru"),
        (Self::Lfu, "lfu"),
        (Self::Arc, "arc"),
        (Self::Sieve, "sieve"),
    ];

    pub(crate) fn policy(self) -> Box<dyn Policy> {
        match self {
            Self::S3Fifo => Box::new(s3fifo::S3Fifo::new()),
            Self::Lru => Box::new(lru::Lru::new()),
            Self::Lfu => Box::new(lfu::Lfu::new()),
            Self::Arc => Box::new(arc::Arc::new()),
            Self::Sieve | Self::Disabled => Box::new(sieve::Sieve::new()),
        }
    }
}

impl fmt::Display for Eviction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = Self::ALL.iter().find(|(eviction, _)| eviction == self);
        f.write_str(name.map_or(DISABLED, |(_, name)| name))
    }
}

impl FromStr for Eviction {
    type Err = ();

    fn from_str(name: &str) -> Result<Self, ()> {
        if name.eq_ignore_ascii_case(DISABLED) {
            return Ok(Self::Disabled);
        }
        let found = Self::ALL
            .iter()
            .find(|(_, own)| own.eq_ignore_ascii_case(name));
        found.map(|(eviction, _)| *eviction).ok_or(())
    }
}

/// An eviction policy. It links all entries into its own [`crate::memory::List`]s, and stores its metadata in the entries.
pub(crate) trait Policy: fmt::Debug + Send {
    /// Announces a new key, before any eviction that makes room for it.
    fn before_insert(&mut self, _hash: u64) {}

    /// Adds a new entry whose key has this hash.
    fn insert(&mut self, pages: &mut Pages, addr: EntryAddr, hash: u64);

    /// Records a read or an overwrite.
    fn touch(&mut self, pages: &mut Pages, addr: EntryAddr);

    /// Removes an entry that is deleted or has expired.
    fn remove(&mut self, pages: &mut Pages, addr: EntryAddr);

    /// Chooses a victim and unlinks it. `hash` returns the hash of an entry's key.
    fn evict(
        &mut self,
        pages: &mut Pages,
        hash: &dyn Fn(&Pages, EntryAddr) -> u64,
    ) -> Option<EntryAddr>;

    /// Relinks an entry that was moved with its links and metadata. The chunk size may have changed.
    fn moved(&mut self, pages: &mut Pages, from: EntryAddr, to: EntryAddr);

    /// An entry's recent access frequency, if the policy tracks it.
    fn frequency(&self, _pages: &Pages, _addr: EntryAddr) -> Option<usize> {
        None
    }

    /// The policy's memory outside the entries.
    fn size(&self) -> usize;
}
