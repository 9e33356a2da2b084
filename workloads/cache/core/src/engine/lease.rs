//! Leases: of all who ask for a value that is missing or old, one fetches it anew.
//!
//! Who wins gets a token, and writes with it; whoever writes or deletes the key meanwhile ends the lease, so that an old
//! value never follows a new one. Leases live in the primary's memory: after a fail-over another may win.

use hashbrown::HashTable;

use super::{Key, Settings, Unkept};
use crate::Millis;

/// One lease may be held for so many bytes of the budget: none can be evicted, and so they take a sixteenth at most.
const BUDGET_OF_EACH: u64 = 1024;

#[derive(Clone, Copy, Debug)]
struct Lease {
    /// The key's identity. Two keys with equal ones share a lease.
    hash: u64,
    token: u64,
    until: Millis,
}

/// The leases that are held.
#[derive(Debug)]
pub(crate) struct Leases {
    held: HashTable<Lease>,
    /// The last token.
    token: u64,
    most: usize,
}

/// Who is to fetch a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    /// Whoever asked, with this token.
    Yours(u64),
    /// Somebody else, until then.
    Others(Millis),
}

impl Leases {
    pub fn new(settings: &Settings) -> Self {
        Self {
            held: HashTable::new(),
            // A token of the primary before is none of this one's. It tells little of the seed, which keys the hashes too.
            token: settings.seed >> 48 << 32,
            most: (settings.memory / BUDGET_OF_EACH) as usize,
        }
    }

    /// Gives a lease on a key unless it is held.
    pub fn ask(&mut self, key: &Key<'_>, now: Millis, length: Millis) -> Result<Turn, Unkept> {
        let is_full = self.held.len() >= self.most;
        let hash = key.identity();
        let held = self.held.find_mut(hash, |lease| lease.hash == hash);
        if let Some(held) = &held
            && held.until > now
        {
            return Ok(Turn::Others(held.until));
        }
        self.token += 1;
        let lease = Lease {
            hash,
            token: self.token,
            until: now.saturating_add(length),
        };
        match held {
            Some(held) => *held = lease,
            None if is_full => return Err(Unkept::Full),
            None => {
                self.held.insert_unique(hash, lease, |lease| lease.hash);
            }
        }
        Ok(Turn::Yours(self.token))
    }

    /// Whether a token is good: it is given back then.
    pub fn redeem(&mut self, key: &Key<'_>, now: Millis, token: u64) -> bool {
        let hash = key.identity();
        match self.held.find_entry(hash, |lease| lease.hash == hash) {
            Ok(found) if found.get().token == token => found.remove().0.until > now,
            _ => false,
        }
    }

    /// A key was written or deleted: whoever fetches its value fetches an old one.
    #[inline]
    pub fn end(&mut self, key: &Key<'_>) {
        if self.held.is_empty() {
            return;
        }
        let hash = key.identity();
        if let Ok(found) = self.held.find_entry(hash, |lease| lease.hash == hash) {
            found.remove();
        }
    }

    /// All keys were deleted.
    pub fn clear(&mut self) {
        self.held = HashTable::new();
    }

    /// Forgets those that nobody came back with.
    pub fn sweep(&mut self, now: Millis) {
        self.held.retain(|lease| lease.until > now);
        if self.held.len() < self.held.capacity() / 8 {
            self.held.shrink_to(self.held.len() * 2, |lease| lease.hash);
        }
    }

    pub fn size(&self) -> usize {
        self.held.allocation_size()
    }
}
