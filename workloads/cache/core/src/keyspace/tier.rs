//! The second tier: evicted strings go to a circular log on disk, as in memcached's extstore. The caller does the I/O.
//!
//! A demoted key keeps its entry, whose value is then a [`TierLocation`]. The log is reachable only through these entries, also
//! after a restart. Whatever deletes, overwrites or expires a key therefore also makes its value on disk unreachable.

use super::{Key, Keyspace};
use crate::memory::{Entry, EntryAddr, EntryLayout, Kind, List, ListKind};
use crate::{CorruptFrame, Millis};

const LOCATION_BYTES: usize = 16;
/// Demoting a shorter value would free almost no memory.
const MIN_VALUE_BYTES: usize = 64;
/// While this much waits for the disk, values are evicted instead of demoted.
const MAX_UNWRITTEN_BYTES: u64 = 2 << 20;

/// Where a value is in the tier's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TierLocation {
    /// The offset in the log, which only grows. The offset in the file is this modulo the tier's size.
    pub offset: u64,
    /// The value's length.
    pub length: u32,
    checksum: u32,
}

impl TierLocation {
    /// Whether these bytes are the value that was written here.
    pub fn holds(&self, value: &[u8]) -> bool {
        value.len() == self.length as usize && crc32c::crc32c(value) == self.checksum
    }

    pub(super) fn of(entry: Entry<'_>) -> Self {
        let bits = entry.value().try_into().map_or(0, u128::from_le_bytes);
        Self {
            offset: bits as u64,
            length: (bits >> 64) as u32,
            checksum: (bits >> 96) as u32,
        }
    }

    fn to_bytes(self) -> [u8; LOCATION_BYTES] {
        (u128::from(self.offset) | u128::from(self.length) << 64 | u128::from(self.checksum) << 96)
            .to_le_bytes()
    }
}

/// The state of the tier's log.
#[derive(Debug)]
pub struct Tier {
    capacity: u64,
    end: u64,
    written: u64,
    pending: Vec<u8>,
    /// Set while a snapshot is loaded: whether its locations refer to this log. Nothing is demoted meanwhile.
    loading: Option<bool>,
    /// The demoted entries, in log order. The eviction policy does not know them.
    pub(super) entries: List,
    /// The memory of these entries.
    pub(super) entry_bytes: usize,
}

impl Tier {
    pub(super) fn new(capacity: u64) -> Self {
        Self {
            capacity,
            end: 0,
            written: 0,
            pending: Vec::new(),
            loading: None,
            entries: List::new(ListKind::Eviction),
            entry_bytes: 0,
        }
    }

    /// The number of keys whose value is on disk.
    pub fn keys(&self) -> usize {
        self.entries.len()
    }

    /// The offset after the newest value.
    pub fn end(&self) -> u64 {
        self.end
    }

    /// The size of the next write.
    pub fn pending_bytes(&self) -> usize {
        self.pending.len()
    }

    /// Takes the next bytes to write, with their offset in the log.
    pub fn take_write(&mut self) -> (u64, Vec<u8>) {
        (
            self.end - self.pending.len() as u64,
            std::mem::take(&mut self.pending),
        )
    }

    /// Reports that the writes up to this offset have ended. A failed write shows later, as a wrong checksum.
    pub fn on_written(&mut self, end: u64) {
        self.written = end;
    }

    /// The memory set aside for unwritten values.
    pub(super) fn reserved_bytes(&self) -> usize {
        self.capacity.min(MAX_UNWRITTEN_BYTES) as usize
    }

    pub(super) fn clear(&mut self) {
        (self.entries, self.entry_bytes) = (List::new(ListKind::Eviction), 0);
    }
}

impl Keyspace {
    /// Moves the value of an entry that has left the eviction policy to the tier. Returns whether it did.
    pub(super) fn demote(&mut self, addr: EntryAddr) -> bool {
        let (entry, tier) = (self.pages.entry(addr), &mut self.tier);
        let value = entry.value();
        let fits = (MIN_VALUE_BYTES..=tier.capacity as usize / 4).contains(&value.len());
        if !fits
            || tier.loading.is_some()
            || entry.kind() != Kind::String
            || tier.end - tier.written >= MAX_UNWRITTEN_BYTES
        {
            return false;
        }
        let location = TierLocation {
            offset: tier.end,
            length: value.len() as u32,
            checksum: crc32c::crc32c(value),
        };
        tier.pending.extend_from_slice(value);
        tier.end += value.len() as u64;
        let layout = EntryLayout {
            kind: Kind::Demoted,
            value: LOCATION_BYTES,
            ..entry.layout()
        };
        let name = entry.key().to_vec();
        let key = self.key(layout.database, &name);
        let Some(to) = self.pages.allocate(layout.size(), usize::MAX) else {
            return false;
        };
        layout
            .write(self.pages.chunk_mut(to), &name)
            .copy_from_slice(&location.to_bytes());
        self.unschedule(addr);
        self.index.moved(&key, addr, to);
        self.pages.free(addr);
        self.enqueue_demoted(to);
        self.statistics.demoted += 1;
        self.journal.touch(key.slot);
        if self.journal.is_saving() {
            self.journal.put(self.pages.entry(to));
        } else {
            self.journal.demote(key.database, key.name);
        }
        while let Some(oldest) = self.tier.entries.last()
            && TierLocation::of(self.entry(oldest)).offset + self.tier.capacity < self.tier.end
        {
            self.evict_entry(oldest);
        }
        true
    }

    fn enqueue_demoted(&mut self, addr: EntryAddr) {
        self.schedule(addr);
        self.pages.record_access(addr, self.now);
        self.tier.entries.push(&mut self.pages, addr);
        self.tier.entry_bytes += self.pages.size(addr);
    }

    /// Prepares for a snapshot that was taken with a tier of this size. In another size, its offsets mean other places.
    pub fn begin_tier_load(&mut self, capacity: u64) {
        self.tier.loading = Some(capacity > 0 && capacity == self.tier.capacity);
    }

    /// Loads a demoted key of a snapshot. If its place in the log was overwritten before a crash, its checksum shows that.
    pub(super) fn load_demoted(
        &mut self,
        key: &Key<'_>,
        location: &[u8],
        expires: Option<Millis>,
    ) -> Result<(), CorruptFrame> {
        if let Some(old) = self.index.find(&self.pages, key) {
            self.delete(old);
        }
        if self.tier.loading.ok_or(CorruptFrame)? {
            let layout = EntryLayout {
                kind: Kind::Demoted,
                database: key.database,
                key: key.name.len(),
                value: location.len(),
                expires,
            };
            let addr = self.allocate(layout.size()).map_err(|_| CorruptFrame)?;
            layout
                .write(self.pages.chunk_mut(addr), key.name)
                .copy_from_slice(location);
            self.index.insert(&self.pages, key, addr);
            self.enqueue_demoted(addr);
        }
        Ok(())
    }

    /// Puts the loaded keys in log order, and continues the log after the newest.
    pub fn finish_tier_load(&mut self) {
        let loaded = std::mem::replace(&mut self.tier.entries, List::new(ListKind::Eviction));
        let mut addrs = Vec::from_iter(std::iter::successors(loaded.last(), |addr| {
            loaded.newer(&self.pages, *addr)
        }));
        addrs.sort_unstable_by_key(|addr| TierLocation::of(self.entry(*addr)).offset);
        if let Some(newest) = addrs.last().map(|addr| TierLocation::of(self.entry(*addr))) {
            self.tier.end = newest.offset + u64::from(newest.length);
        }
        (self.tier.written, self.tier.loading) = (self.tier.end, None);
        for addr in addrs {
            self.tier.entries.push(&mut self.pages, addr);
        }
    }

    /// Where a key's value is, if it is demoted and has not expired.
    pub fn tier_location(&self, key: &Key<'_>) -> Option<TierLocation> {
        self.peek(key)
            .filter(|entry| entry.kind() == Kind::Demoted)
            .map(TierLocation::of)
    }

    /// Returns a value that was read from the tier to memory, unless its key has changed meanwhile. A damaged one is evicted.
    pub fn promote(&mut self, key: &Key<'_>, location: TierLocation, value: &[u8]) {
        if self.is_replica || self.tier_location(key) != Some(location) {
            return;
        }
        let Some(addr) = self.lookup_metadata(key) else {
            return;
        };
        if !location.holds(value) {
            self.statistics.tier_errors += 1;
            return self.evict_entry(addr);
        }
        let layout = EntryLayout {
            kind: Kind::String,
            value: value.len(),
            ..self.entry(addr).layout()
        };
        self.policy.before_insert(key.hash);
        // Clients see no change, so this bypasses `store`, which would end watches and leases.
        if let Ok(to) = self.allocate(layout.size()) {
            layout
                .write(self.pages.chunk_mut(to), key.name)
                .copy_from_slice(value);
            self.link(key, to);
            self.statistics.promoted += 1;
            self.journal.touch(key.slot);
            self.journal.put(self.pages.entry(to));
        }
    }
}
