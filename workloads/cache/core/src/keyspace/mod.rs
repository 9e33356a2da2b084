//! The Cache's keyspace: lookup, writes, expiry and eviction for all databases, within one memory limit.
//!
//! Every change to an entry goes through here, so that it is recorded for replication, counted and visible to WATCH.

mod access;
mod apply;
mod budget;
mod collections;
mod defrag;
mod derived;
mod events;
mod export;
mod field_expiry;
mod fields;
mod hashes;
mod index;
mod large;
mod lease;
mod libraries;
mod packer;
mod prefetch;
mod rdb_encoder;
mod removal;
mod scan;
mod swap;
mod tier;
mod undo;
mod versions;
mod watch;
mod wheel;

use std::ops::Range;

use thiserror::Error;

use self::budget::MemoryBudget;
use self::collections::Collections;
use self::events::Events;
use self::export::Export;
use self::fields::LargeHashes;
use self::index::Index;
use self::lease::Leases;
use self::libraries::Libraries;
use self::packer::Packer;
use self::undo::UndoLog;
use self::versions::Versions;
use self::wheel::TimingWheel;
use crate::change::Journal;
use crate::collection::NodeSizes;
use crate::eviction::{Eviction, Policy};
use crate::hashing::Hashing;
use crate::memory::{Entry, EntryAddr, EntryLayout, Kind, PAGE, Pages};
use crate::pause::Pause;
use crate::progress::Progress;
use crate::slot::{self, Slots};
use crate::table::Table;

use crate::{Millis, Settings};

#[cfg(test)]
pub(crate) use crate::hashing::HASHER_CALLS;
pub(crate) use crate::hashing::Key;
pub use budget::MemoryUsage;
pub(crate) use budget::UNRESERVED_BYTES;
pub use defrag::DefragCursor;
pub(crate) use events::{Cause, KeyEvent};
pub use export::{ExportChunk, ExportError};
pub(crate) use field_expiry::FIELDS_EXPIRED;
pub use index::DATABASES;
pub(crate) use lease::LeaseResult;
pub(crate) use rdb_encoder::RdbEncoder;
pub(crate) use scan::Cursor;
pub use tier::{Tier, TierLocation};
pub(crate) use watch::Watch;

/// Active expiry looks at an expired key of a slot that is being imported again after this time.
const IMPORTED_EXPIRY_DELAY: Millis = 1000;
/// The maximum value length, as in Redis.
pub(crate) const MAX_VALUE_LEN: usize = 512 << 20;

/// Why a write failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum WriteError {
    /// Memory is full and nothing can be evicted.
    #[error("OOM command not allowed when used memory > 'maxmemory'.")]
    OutOfMemory,
    #[error("ERR key is longer than {} bytes", EntryLayout::MAX_KEY_LEN)]
    KeyTooLong,
    #[error("ERR string exceeds maximum allowed size (proto-max-bulk-len)")]
    ValueTooLong,
    #[error("ERR value exceeds maximum allowed size (limits.maxValueBytes)")]
    ValueOverLimit,
    #[error(
        "OOM command not allowed when a request or transaction writes more than a sixteenth of 'maxmemory' for replicas."
    )]
    FrameTooLarge,
    #[error(
        "OOM the result and its copies for replicas and the log need more than the free memory."
    )]
    NoRoomForResult,
    #[error("OOM with replicas or a log, the result of this command may not exceed 256 MiB.")]
    ResultTooLarge,
    #[error("ERR collection exceeds maximum allowed size (limits.maxCollectionBytes)")]
    CollectionOverLimit,
    #[error("OOM function libraries may not exceed 1/64 of 'maxmemory' together.")]
    LibrariesTooLarge,
    #[error(
        "MISCONF The disk is full, so commands that add data are refused. Delete keys or enlarge the volume."
    )]
    DiskFull,
    #[error("MISCONF Errors writing to the AOF file, so writes are refused. Check the disk.")]
    LogFailed,
}

/// Counters for `INFO` and metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Requests.
    pub commands: u64,
    /// Error replies.
    pub errors: u64,
    /// Keyspace hits.
    pub hits: u64,
    /// Keyspace misses.
    pub misses: u64,
    /// Expired keys.
    pub expired: u64,
    /// Expired hash fields.
    pub expired_fields: u64,
    /// Evicted keys.
    pub evicted: u64,
    /// Values moved to the tier.
    pub demoted: u64,
    /// Values read back from the tier.
    pub promoted: u64,
    /// Values that were lost to a disk error.
    pub tier_errors: u64,
    /// Scripts that exceeded a limit.
    pub aborted_scripts: u64,
}

#[derive(Debug)]
pub(crate) struct Keyspace {
    /// The time of the current request or tick.
    pub now: Millis,
    /// A replica applies its primary's changes, and neither expires nor evicts keys itself.
    pub is_replica: bool,
    /// The limit of a string, an element or a packed hash. Each is copied whole when it moves, and for each replica.
    pub max_value_bytes: usize,
    pub max_collection_bytes: Option<usize>,
    /// Whether slots can migrate.
    is_sharded: bool,
    piece_bytes: usize,
    node_sizes: NodeSizes,
    small_hash_bytes: usize,
    /// A pause also keeps expired keys and fields from being deleted.
    pub pause: Pause,
    /// The slots that a migration is copying to this primary. Only their source deletes expired keys and fields: a change
    /// that extends a TTL may be on its way, and would be ignored if its key were gone.
    importing: Option<Slots>,
    /// Whether the current request has changed a value.
    pub has_written: bool,
    /// While set, allocations neither evict nor move entries, and may exceed the budget.
    defers_eviction: bool,
    pub journal: Journal,
    pub events: Events,
    pub tier: Tier,
    collections: Collections,
    packer: Packer,
    undo: UndoLog,
    export: Option<Box<Export>>,
    pub statistics: Statistics,
    pub progress: Progress,
    versions: Versions,
    pub leases: Leases,
    pub libraries: Libraries,
    large_hashes: LargeHashes,
    pages: Pages,
    index: Index,
    wheel: TimingWheel,
    /// The number of keys with an expiry, per database.
    expiring: [usize; DATABASES as usize],
    eviction: Eviction,
    policy: Box<dyn Policy>,
    budget: MemoryBudget,
    /// Holds a value while its entry is reallocated.
    scratch: Vec<u8>,
}

impl Keyspace {
    pub fn new(settings: &Settings) -> Self {
        Self {
            now: 0,
            pause: Pause::default(),
            importing: None,
            libraries: Libraries::default(),
            has_written: false,
            defers_eviction: false,
            events: Events::default(),
            tier: Tier::new(settings.tier_bytes),
            collections: Collections::default(),
            packer: Packer::default(),
            undo: UndoLog::new(),
            export: None,
            is_replica: false,
            max_value_bytes: MAX_VALUE_LEN,
            max_collection_bytes: settings.max_collection_bytes,
            is_sharded: settings.is_sharded(),
            piece_bytes: settings.piece_bytes,
            node_sizes: settings.node_sizes,
            small_hash_bytes: settings.small_hash_bytes,
            journal: Journal::new(settings.journal),
            statistics: Statistics::default(),
            progress: Progress::new(settings.on_progress.clone()),
            versions: Versions::default(),
            leases: Leases::new(settings),
            large_hashes: LargeHashes::default(),
            pages: Pages::new(),
            index: Index::new(Hashing::new(settings.seed, settings.cluster)),
            wheel: TimingWheel::new(),
            expiring: [0; DATABASES as usize],
            eviction: settings.eviction,
            policy: settings.eviction.policy(),
            budget: MemoryBudget::new(settings),
            scratch: Vec::new(),
        }
    }

    pub fn key<'a>(&self, database: u8, name: &'a [u8]) -> Key<'a> {
        self.index.hashing.key(database, name)
    }

    pub fn hashing(&self) -> &Hashing {
        &self.index.hashing
    }

    pub fn without_events(&mut self, change: impl FnOnce(&mut Self)) {
        let was_enabled = std::mem::take(&mut self.events.is_enabled);
        change(self);
        self.events.is_enabled = was_enabled;
    }

    pub fn entry(&self, addr: EntryAddr) -> Entry<'_> {
        self.pages.entry(addr)
    }

    /// The memory of an entry: its chunk, its collection and its share of the index.
    pub fn bytes(&self, addr: EntryAddr) -> usize {
        let entry = self.entry(addr);
        let heap = match entry.kind().is_collection() && !entry.is_packed() {
            true => self.collection(addr).bytes(),
            false => 0,
        };
        heap + self.pages.size(addr) + 2 * size_of::<EntryAddr>()
    }

    /// The number of keys in a database, including expired ones that are not deleted yet.
    pub fn len(&self, database: u8) -> usize {
        self.index.len(database)
    }

    /// All entries.
    #[cfg(test)]
    pub fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        self.index.addrs().map(|addr| self.entry(addr))
    }

    /// The number of keys in a slot of database 0.
    pub fn count_in_slot(&self, slot: u16) -> usize {
        self.index.table(0, slot).map_or(0, Table::len)
    }

    /// The keys in a slot of database 0.
    pub fn keys_in_slot(&self, slot: u16) -> impl Iterator<Item = &[u8]> {
        let addrs = self.index.table(0, slot).into_iter().flat_map(Table::iter);
        addrs.map(|addr| self.entry(addr).key())
    }

    // Reading.

    /// A key's entry, if it has not expired. This has no side effects.
    pub fn peek(&self, key: &Key<'_>) -> Option<Entry<'_>> {
        let entry = self.entry(self.index.find(&self.pages, key)?);
        (!entry.is_expired(self.now)).then_some(entry)
    }

    fn find_in_memory(&self, key: &Key<'_>) -> Option<EntryAddr> {
        self.index
            .find(&self.pages, key)
            .filter(|addr| self.entry(*addr).kind() != Kind::Demoted)
    }

    /// Finds a key's entry with its value. A request's keys are promoted before it runs. One that is in the tier nevertheless is
    /// evicted, so that it does not reappear after it was seen missing.
    #[inline]
    pub fn lookup(&mut self, key: &Key<'_>) -> Option<EntryAddr> {
        let addr = self.lookup_metadata(key)?;
        if self.tier.keys() > 0 && self.entry(addr).kind() == Kind::Demoted {
            self.evict_entry(addr);
            return None;
        }
        Some(addr)
    }

    /// Finds a key's entry, whose value may be in the tier. An expired entry is deleted lazily and not returned.
    #[inline]
    pub fn lookup_metadata(&mut self, key: &Key<'_>) -> Option<EntryAddr> {
        let addr = self.index.find(&self.pages, key)?;
        if self.pages.entry(addr).is_expired(self.now) {
            self.remove_expired(addr);
            return None;
        }
        Some(addr)
    }

    /// [`Self::lookup`] for a read: counts the hit or miss, and tells the eviction policy.
    #[inline]
    pub fn read(&mut self, key: &Key<'_>) -> Option<EntryAddr> {
        let Some(addr) = self.lookup(key) else {
            self.statistics.misses += 1;
            self.events.record(key, Cause::Missed);
            return None;
        };
        self.statistics.hits += 1;
        self.touch(addr);
        Some(addr)
    }

    // Writing.

    /// Creates or replaces an entry. `fill` writes the value.
    pub fn put(
        &mut self,
        key: &Key<'_>,
        layout: EntryLayout,
        fill: impl FnOnce(&mut [u8]),
    ) -> Result<EntryAddr, WriteError> {
        let addr = self.store(key, layout, fill)?;
        self.events.record(key, Cause::Written);
        self.journal.touch(key.slot);
        self.journal.put(self.pages.entry(addr));
        Ok(addr)
    }

    /// Stores a string.
    pub fn set(
        &mut self,
        key: &Key<'_>,
        value: &[u8],
        expires: Option<Millis>,
    ) -> Result<EntryAddr, WriteError> {
        let addr = self.put_string(key, value, expires)?;
        if expires.is_some() {
            self.events.record(key, Cause::ExpirySet);
        }
        Ok(addr)
    }

    /// [`Self::set`] without an `expire` event, for a write that keeps the key's TTL.
    pub fn put_string(
        &mut self,
        key: &Key<'_>,
        value: &[u8],
        expires: Option<Millis>,
    ) -> Result<EntryAddr, WriteError> {
        let layout = EntryLayout {
            kind: Kind::String,
            database: key.database,
            key: key.name.len(),
            value: value.len(),
            expires,
        };
        self.put(key, layout, |to| to.copy_from_slice(value))
    }

    fn store(
        &mut self,
        key: &Key<'_>,
        layout: EntryLayout,
        fill: impl FnOnce(&mut [u8]),
    ) -> Result<EntryAddr, WriteError> {
        if layout.key > EntryLayout::MAX_KEY_LEN {
            return Err(WriteError::KeyTooLong);
        }
        if layout.value > MAX_VALUE_LEN {
            return Err(WriteError::ValueTooLong);
        }
        self.export_before_write(key);
        self.on_write(key);
        let size = layout.size();
        let mut old = self.index.find(&self.pages, key);
        if old.is_none() {
            self.events.record(key, Cause::Created);
        }
        if let Some(addr) = old.take_if(|addr| !self.entry(*addr).kind().is_inline()) {
            self.without_events(|keyspace| keyspace.delete(addr));
        }
        self.undo.record(|log| match old {
            Some(addr) => log.put(self.pages.entry(addr)),
            None => log.delete(key.database, key.name),
        });
        match old {
            Some(addr) if self.pages.fits(addr, size) => {
                self.unschedule(addr);
                fill(layout.write(self.pages.chunk_mut(addr), key.name));
                self.schedule(addr);
                self.touch(addr);
                return Ok(addr);
            }
            Some(_) => {}
            None => self.policy.before_insert(key.hash),
        }
        let to = self.allocate(size)?;
        fill(layout.write(self.pages.chunk_mut(to), key.name));
        self.link(key, to);
        Ok(to)
    }

    /// Invalidates the watches, lease and field index of a key whose value changes.
    fn on_write(&mut self, key: &Key<'_>) {
        self.has_written = true;
        self.versions.changed(key.identity());
        self.leases.invalidate(key);
        self.large_hashes.invalidate(key);
    }

    /// Makes `to` the key's entry, and frees the previous one.
    fn link(&mut self, key: &Key<'_>, to: EntryAddr) {
        // The allocation may have evicted or demoted the previous entry.
        if let Some(from) = self.index.find(&self.pages, key) {
            self.unschedule(from);
            if self.entry(from).kind() == Kind::Demoted {
                self.dequeue(from);
                self.policy.insert(&mut self.pages, to, key.hash);
            } else {
                self.pages.copy_eviction_state(from, to);
                self.policy.moved(&mut self.pages, from, to);
            }
            self.touch(to);
            self.index.moved(key, from, to);
            self.pages.free(from);
        } else {
            self.policy.insert(&mut self.pages, to, key.hash);
            self.pages.record_access(to, self.now);
            self.index.insert(&self.pages, key, to);
        }
        self.schedule(to);
    }

    /// Checks that a value may grow from one length to another.
    pub fn check_growth(&self, from: usize, to: usize) -> Result<(), WriteError> {
        match to <= from.max(self.max_value_bytes) {
            true => Ok(()),
            false => Err(WriteError::ValueOverLimit),
        }
    }

    /// Replaces a range of an entry's value. Returns the entry's address, which may have changed.
    pub fn splice(
        &mut self,
        key: &Key<'_>,
        addr: EntryAddr,
        range: Range<usize>,
        bytes: &[u8],
    ) -> Result<EntryAddr, WriteError> {
        self.export_before_write(key);
        let entry = self.pages.entry(addr);
        let old = entry.value().len();
        let (start, end) = (range.start, range.end.min(old));
        let tail = old.saturating_sub(end.max(start));
        let length = start + bytes.len() + tail;
        if length > MAX_VALUE_LEN {
            return Err(WriteError::ValueTooLong);
        }
        let size = entry.size() - old + length;
        self.undo.record(|log| {
            let from = start.min(old);
            log.splice(
                key.database,
                key.name,
                &(from..start + bytes.len()),
                &entry.value()[from..end.max(from)],
            );
        });
        let mut was_evicted = false;
        let addr = if self.pages.fits(addr, size) {
            self.on_write(key);
            // Use the longer length while bytes are moved.
            self.pages.set_value_length(addr, old.max(length));
            let value = self.pages.value_mut(addr);
            if tail > 0 && length != old {
                value.copy_within(end..old, start + bytes.len());
            } else if start > old {
                value[old..start].fill(0);
            }
            value[start..start + bytes.len()].copy_from_slice(bytes);
            self.pages.set_value_length(addr, length);
            self.pages.record_access(addr, self.now);
            addr
        } else {
            let layout = EntryLayout {
                value: length,
                ..entry.layout()
            };
            let mut kept = std::mem::take(&mut self.scratch);
            kept.clear();
            kept.extend_from_slice(entry.value());
            // Over-allocate: a large value that grows will probably grow again.
            let spare = if length > old && size > PAGE / 4 {
                size / 4
            } else {
                0
            };
            let allocated = self.allocate(layout.size() + spare);
            if let Ok(to) = allocated {
                was_evicted = self.find_in_memory(key).is_none();
                self.on_write(key);
                let value = layout.write(self.pages.chunk_mut(to), key.name);
                let (head, rest) = value.split_at_mut(start);
                let same = start.min(old);
                head[..same].copy_from_slice(&kept[..same]);
                head[same..].fill(0);
                let (middle, rest) = rest.split_at_mut(bytes.len());
                middle.copy_from_slice(bytes);
                rest.copy_from_slice(&kept[old - tail..]);
                self.link(key, to);
            }
            // Do not keep a large scratch buffer.
            if kept.capacity() <= PAGE {
                self.scratch = kept;
            }
            allocated?
        };
        self.events.record(key, Cause::Written);
        self.journal.touch(key.slot);
        // If the allocation evicted this very entry, replicas have deleted it and need the whole value.
        if was_evicted {
            self.journal.put(self.pages.entry(addr));
        } else {
            self.journal.splice(key.database, key.name, &range, bytes);
        }
        Ok(addr)
    }

    /// Sets or clears an entry's expiry.
    pub fn expire(
        &mut self,
        key: &Key<'_>,
        addr: EntryAddr,
        at: Option<Millis>,
    ) -> Result<(), WriteError> {
        self.export_before_write(key);
        self.undo
            .record(|log| log.expire(key.database, key.name, self.pages.entry(addr).expires()));
        self.unschedule(addr);
        if self.pages.set_expires(addr, at) {
            self.versions.changed(key.identity());
            self.schedule(addr);
            self.policy.on_expiry_changed(&mut self.pages, addr);
        } else if self.entry(addr).kind().is_collection() {
            if !self.move_entry(key, addr, at) {
                return Err(WriteError::OutOfMemory);
            }
            self.has_written = true;
            self.versions.changed(key.identity());
        } else {
            let entry = self.pages.entry(addr);
            let layout = EntryLayout {
                expires: at,
                ..entry.layout()
            };
            let value = entry.value().to_vec();
            let evicted = self.statistics.evicted + self.statistics.demoted;
            let addr = self.store(key, layout, |to| to.copy_from_slice(&value))?;
            if evicted != self.statistics.evicted + self.statistics.demoted {
                self.journal.put(self.pages.entry(addr));
            }
        }
        self.journal.touch(key.slot);
        self.journal.expire(key.database, key.name, at);
        self.events.record(
            key,
            if at.is_some() {
                Cause::ExpirySet
            } else {
                Cause::Persisted
            },
        );
        Ok(())
    }

    // Expiry.

    fn schedule(&mut self, addr: EntryAddr) {
        if let Some(at) = self.pages.entry(addr).expires() {
            self.wheel.insert(&mut self.pages, addr, at, self.now);
            self.expiring[usize::from(self.pages.entry(addr).database())] += 1;
        }
    }

    fn unschedule(&mut self, addr: EntryAddr) {
        if self.pages.entry(addr).expires().is_some() {
            self.wheel.remove(&mut self.pages, addr);
            self.expiring[usize::from(self.pages.entry(addr).database())] -= 1;
        }
    }

    /// The number of keys with an expiry in a database.
    pub fn expiring(&self, database: u8) -> usize {
        self.expiring[usize::from(database)]
    }

    /// Whether any key or field awaits active expiry.
    pub fn expires_any(&self) -> bool {
        !self.wheel.is_empty() || self.has_field_expiry()
    }

    /// A replica waits for its primary's deletions instead.
    fn deletes_expired(&self) -> bool {
        !self.is_replica && self.now >= self.pause.writes_until
    }

    pub fn set_importing(&mut self, slots: Option<&Slots>) {
        if self.importing.as_ref() != slots {
            self.importing = slots.cloned();
            self.collections.field_timers.resume();
        }
    }

    fn is_importing(&self, name: &[u8]) -> bool {
        let slots = self.importing.as_ref();
        slots.is_some_and(|slots| slots.contains(slot::of(name)))
    }

    fn remove_expired(&mut self, addr: EntryAddr) {
        if self.deletes_expired() {
            self.statistics.expired += 1;
            self.dequeue(addr);
            self.unlink(addr, Cause::Expired);
        }
    }

    /// Active expiry, in at most `steps` steps. Returns whether it finished.
    pub fn expire_due(&mut self, mut steps: usize) -> bool {
        self.leases.sweep(self.now);
        if !self.deletes_expired() {
            return true;
        }
        let has_expired_fields = self.expire_due_fields(steps);
        while let Some(addr) = self.wheel.pop(&mut self.pages, self.now, &mut steps) {
            if self.is_importing(self.pages.entry(addr).key()) {
                let retry_at = self.now + IMPORTED_EXPIRY_DELAY;
                self.wheel.insert(&mut self.pages, addr, retry_at, self.now);
                continue;
            }
            // It is out of the wheel already.
            self.pages.set_expires(addr, None);
            self.expiring[usize::from(self.pages.entry(addr).database())] -= 1;
            self.remove_expired(addr);
        }
        self.wheel.is_done(self.now) && has_expired_fields
    }

    // Settings.

    pub fn eviction(&self) -> Eviction {
        self.eviction
    }

    /// Switches the eviction policy. The access history is lost.
    pub fn set_eviction(&mut self, eviction: Eviction) {
        if eviction == self.eviction {
            return;
        }
        self.eviction = eviction;
        let mut policy = eviction.policy();
        for addr in self.index.addrs() {
            self.progress.step();
            if self.pages.entry(addr).kind() == Kind::Demoted {
                continue;
            }
            let hash = self.index.hashing.hash(self.pages.entry(addr).key());
            policy.insert(&mut self.pages, addr, hash);
        }
        self.policy = policy;
    }
}
