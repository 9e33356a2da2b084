//! The keyspace: lookup, writes, expiry and eviction for all databases, within one memory budget.
//!
//! Every change to an entry goes through here, so that it is journalled, counted and visible to WATCH.

use std::ops::Range;

use thiserror::Error;

use super::fields::LargeHashes;
use super::index::{DATABASES, Hashing, Index, Key};
use super::lease::Leases;
use super::room::Budget;
use super::table::Table;
use super::versions::Versions;
use super::wheel::Wheel;
use super::{Settings, Statistics};
use crate::Millis;
use crate::change::Journal;
use crate::eviction::{Eviction, Policy};
use crate::memory::{Entry, Kind, Layout, PAGE, Pages, Place};
use crate::slot::{SLOTS, Slots};

/// The maximum value length, as in Redis.
pub(crate) const LONGEST: usize = 512 << 20;

/// Why a write failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum Unkept {
    /// Memory is full and nothing can be evicted.
    #[error("OOM command not allowed when used memory > 'maxmemory'.")]
    Full,
    #[error("ERR key is longer than {} bytes", Layout::KEY)]
    LongKey,
    #[error("ERR string exceeds maximum allowed size (proto-max-bulk-len)")]
    LongValue,
    #[error("ERR value exceeds maximum allowed size (limits.maxValueBytes)")]
    Outgrown,
    #[error(
        "OOM command not allowed when a request or transaction writes more than a sixteenth of 'maxmemory' for replicas."
    )]
    LongFrame,
}

#[derive(Debug)]
pub(crate) struct Space {
    /// The time of the current request or tick.
    pub now: Millis,
    /// A replica applies its primary's changes, and neither expires nor evicts keys itself.
    pub follows: bool,
    /// The limit to which a value may grow. A value is copied whole when it moves, and for each replica.
    pub longest: usize,
    pub journal: Journal,
    pub statistics: Statistics,
    pub versions: Versions,
    pub leases: Leases,
    pub(super) large: LargeHashes,
    pub(super) pages: Pages,
    pub(super) index: Index,
    wheel: Wheel,
    /// The number of keys with an expiry, per database.
    expiring: [usize; DATABASES as usize],
    eviction: Eviction,
    pub(super) policy: Box<dyn Policy>,
    pub(super) budget: Budget,
    /// Holds a value while its entry is reallocated.
    scratch: Vec<u8>,
}

impl Space {
    pub fn new(settings: &Settings) -> Self {
        Self {
            now: 0,
            follows: false,
            longest: LONGEST,
            journal: Journal::new(settings.journal),
            statistics: Statistics::default(),
            versions: Versions::default(),
            leases: Leases::new(settings),
            large: LargeHashes::default(),
            pages: Pages::new(),
            index: Index::new(Hashing::new(settings.seed, settings.cluster)),
            wheel: Wheel::new(),
            expiring: [0; DATABASES as usize],
            eviction: settings.eviction,
            policy: settings.eviction.policy(),
            budget: Budget::new(settings),
            scratch: Vec::new(),
        }
    }

    pub fn key<'a>(&self, database: u8, name: &'a [u8]) -> Key<'a> {
        self.index.hashing.key(database, name)
    }

    pub fn entry(&self, place: Place) -> Entry<'_> {
        self.pages.entry(place)
    }

    /// The memory of an entry: its chunk and its share of the index.
    pub fn bytes(&self, place: Place) -> usize {
        self.pages.size(place) + 2 * size_of::<Place>()
    }

    /// The number of keys in a database, including expired ones that are not deleted yet.
    pub fn len(&self, database: u8) -> usize {
        self.index.len(database)
    }

    // Reading.

    /// Finds a key's entry. An expired entry is deleted lazily and not returned.
    pub fn look(&mut self, key: &Key<'_>) -> Option<Place> {
        let place = self.index.find(&self.pages, key)?;
        if self.pages.entry(place).is_expired(self.now) {
            self.expired(place);
            return None;
        }
        Some(place)
    }

    /// [`Self::lookup`] for a read: counts the hit or miss, and tells the eviction policy.
    #[inline]
    pub fn read(&mut self, key: &Key<'_>) -> Option<Place> {
        let Some(place) = self.look(key) else {
            self.statistics.misses += 1;
            return None;
        };
        self.statistics.hits += 1;
        self.touch(place);
        Some(place)
    }

    // Writing.

    /// Creates or replaces an entry. `fill` writes the value.
    pub fn put(
        &mut self,
        key: &Key<'_>,
        layout: Layout,
        fill: impl FnOnce(&mut [u8]),
    ) -> Result<Place, Unkept> {
        let place = self.store(key, layout, fill)?;
        self.journal.touch(key.slot);
        self.journal.put(self.pages.entry(place));
        Ok(place)
    }

    /// Stores a string.
    pub fn set(
        &mut self,
        key: &Key<'_>,
        value: &[u8],
        expires: Option<Millis>,
    ) -> Result<Place, Unkept> {
        let layout = Layout {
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
        layout: Layout,
        fill: impl FnOnce(&mut [u8]),
    ) -> Result<Place, Unkept> {
        if layout.key > Layout::KEY {
            return Err(Unkept::LongKey);
        }
        if layout.value > LONGEST {
            return Err(Unkept::LongValue);
        }
        self.written(key);
        let size = layout.size();
        match self.index.find(&self.pages, key) {
            Some(place) if self.pages.suits(place, size) => {
                self.unschedule(place);
                fill(layout.write(self.pages.chunk_mut(place), key.name));
                self.schedule(place);
                self.touch(place);
                return Ok(place);
            }
            Some(_) => {}
            None => self.policy.expect(key.hash),
        }
        let to = self.room(size)?;
        fill(layout.write(self.pages.chunk_mut(to), key.name));
        self.enter(key, to);
        Ok(to)
    }

    /// Invalidates the watches, lease and field index of a key whose value changes.
    fn written(&mut self, key: &Key<'_>) {
        self.versions.changed(key.identity());
        self.leases.end(key);
        self.large.forget(key);
    }

    /// Makes `to` the key's entry, and frees the previous one.
    fn enter(&mut self, key: &Key<'_>, to: Place) {
        // The allocation may have evicted the previous entry.
        if let Some(from) = self.index.find(&self.pages, key) {
            self.unschedule(from);
            self.pages.inherit(from, to);
            self.policy.moved(&mut self.pages, from, to);
            self.touch(to);
            self.index.moved(key, from, to);
            self.pages.give(from);
        } else {
            self.policy.insert(&mut self.pages, to, key.hash);
            self.pages.used(to, self.now);
            self.index.insert(&self.pages, key, to);
        }
        self.schedule(to);
    }

    /// Checks that a value may grow from one length to another.
    pub fn may_grow(&self, from: usize, to: usize) -> Result<(), Unkept> {
        match to <= from.max(self.longest) {
            true => Ok(()),
            false => Err(Unkept::Outgrown),
        }
    }

    /// Replaces a range of an entry's value. Returns the entry's address, which may have changed.
    pub fn splice(
        &mut self,
        key: &Key<'_>,
        place: Place,
        piece: Range<usize>,
        bytes: &[u8],
    ) -> Result<Place, Unkept> {
        let entry = self.pages.entry(place);
        let old = entry.value().len();
        let (start, end) = (piece.start, piece.end.min(old));
        let tail = old.saturating_sub(end.max(start));
        let length = start + bytes.len() + tail;
        if length > LONGEST {
            return Err(Unkept::LongValue);
        }
        let size = entry.size() - old + length;
        let mut was_evicted = false;
        let place = if self.pages.suits(place, size) {
            self.written(key);
            // Use the longer length while bytes are moved.
            self.pages.set_value_length(place, old.max(length));
            let value = self.pages.value_mut(place);
            if tail > 0 && length != old {
                value.copy_within(end..old, start + bytes.len());
            } else if start > old {
                value[old..start].fill(0);
            }
            value[start..start + bytes.len()].copy_from_slice(bytes);
            self.pages.set_value_length(place, length);
            self.pages.used(place, self.now);
            place
        } else {
            let layout = Layout {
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
            let room = self.room(layout.size() + spare);
            if let Ok(to) = room {
                was_evicted = self.index.find(&self.pages, key).is_none();
                self.written(key);
                let value = layout.write(self.pages.chunk_mut(to), key.name);
                let (head, rest) = value.split_at_mut(start);
                let same = start.min(old);
                head[..same].copy_from_slice(&kept[..same]);
                head[same..].fill(0);
                let (middle, rest) = rest.split_at_mut(bytes.len());
                middle.copy_from_slice(bytes);
                rest.copy_from_slice(&kept[old - tail..]);
                self.enter(key, to);
            }
            // Do not keep a large scratch buffer.
            if kept.capacity() <= PAGE {
                self.scratch = kept;
            }
            room?
        };
        self.journal.touch(key.slot);
        // If the allocation evicted this very entry, replicas have deleted it and need the whole value.
        if was_evicted {
            self.journal.put(self.pages.entry(place));
        } else {
            self.journal.splice(key.database, key.name, &piece, bytes);
        }
        Ok(place)
    }

    /// Sets or clears an entry's expiry.
    pub fn expire(
        &mut self,
        key: &Key<'_>,
        place: Place,
        at: Option<Millis>,
    ) -> Result<(), Unkept> {
        self.unschedule(place);
        if self.pages.set_expires(place, at) {
            self.versions.changed(key.identity());
            self.schedule(place);
        } else {
            let entry = self.pages.entry(place);
            let layout = Layout {
                expires: at,
                ..entry.layout()
            };
            let value = entry.value().to_vec();
            let evicted = self.statistics.evicted;
            let place = self.store(key, layout, |to| to.copy_from_slice(&value))?;
            if evicted != self.statistics.evicted {
                self.journal.put(self.pages.entry(place));
            }
        }
        self.journal.touch(key.slot);
        self.journal.expire(key.database, key.name, at);
        Ok(())
    }

    /// Deletes an entry explicitly, as opposed to expiry or eviction.
    pub fn delete(&mut self, place: Place) {
        if self.leases.size() > 0 {
            let entry = self.pages.entry(place);
            let key = self.index.hashing.key(entry.database(), entry.key());
            self.leases.end(&key);
        }
        self.policy.remove(&mut self.pages, place);
        self.discard(place);
    }

    /// Removes an entry that is already out of the eviction policy's queues.
    fn discard(&mut self, place: Place) {
        self.unschedule(place);
        let entry = self.pages.entry(place);
        let key = self.index.hashing.key(entry.database(), entry.key());
        self.versions.changed(key.identity());
        self.large.forget(&key);
        self.journal.touch(key.slot);
        self.journal.delete(key.database, key.name);
        self.index.remove(&self.pages, &key, place);
        self.pages.give(place);
    }

    // Expiry.

    fn schedule(&mut self, place: Place) {
        if let Some(at) = self.pages.entry(place).expires() {
            self.wheel.insert(&mut self.pages, place, at, self.now);
            self.expiring[usize::from(self.pages.entry(place).database())] += 1;
        }
    }

    fn unschedule(&mut self, place: Place) {
        if self.pages.entry(place).expires().is_some() {
            self.wheel.remove(&mut self.pages, place);
            self.expiring[usize::from(self.pages.entry(place).database())] -= 1;
        }
    }

    /// The number of keys with an expiry in a database.
    pub fn expiring(&self, database: u8) -> usize {
        self.expiring[usize::from(database)]
    }

    /// Whether any key has an expiry.
    pub fn expires_any(&self) -> bool {
        !self.wheel.is_empty()
    }

    /// Deletes an expired entry. A replica waits for its primary's deletion instead.
    fn expired(&mut self, place: Place) {
        if !self.follows {
            self.statistics.expired += 1;
            self.policy.remove(&mut self.pages, place);
            self.discard(place);
        }
    }

    /// Active expiry, in at most `steps` steps. Returns whether it finished.
    pub fn sweep(&mut self, mut steps: usize) -> bool {
        self.leases.sweep(self.now);
        if self.follows {
            return true;
        }
        while let Some(place) = self.wheel.pop(&mut self.pages, self.now, &mut steps) {
            // It is out of the wheel already.
            self.pages.set_expires(place, None);
            self.expiring[usize::from(self.pages.entry(place).database())] -= 1;
            self.expired(place);
        }
        self.wheel.is_done(self.now)
    }

    // Eviction and defragmentation.

    pub(super) fn evict(&mut self) -> bool {
        let hashing = &self.index.hashing;
        let hash = |pages: &Pages, place: Place| hashing.hash(pages.entry(place).key());
        let Some(victim) = self.policy.evict(&mut self.pages, &hash) else {
            return false;
        };
        self.statistics.evicted += 1;
        self.discard(victim);
        true
    }

    /// Compacts entries if that frees a page.
    pub(super) fn vacate(&mut self) -> bool {
        let (index, policy, wheel) = (&mut self.index, &mut self.policy, &mut self.wheel);
        self.pages.vacate(|pages, from, to| {
            let entry = pages.entry(to);
            let key = index.hashing.key(entry.database(), entry.key());
            index.moved(&key, from, to);
            if entry.expires().is_some() {
                wheel.moved(pages, to);
            }
            policy.moved(pages, from, to);
        })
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
        for place in self.index.places() {
            let hash = self.index.hashing.hash(self.pages.entry(place).key());
            policy.insert(&mut self.pages, place, hash);
        }
        self.policy = policy;
    }

    /// Deletes everything in a slot.
    pub fn clear_slot(&mut self, database: u8, slot: u16) {
        let places: Vec<_> = self
            .index
            .table(database, slot)
            .into_iter()
            .flat_map(Table::iter)
            .collect();
        for place in places {
            self.delete(place);
        }
    }

    /// Deletes all keys in these slots of database 0, in bulk if there are no others.
    pub fn clear_slots(&mut self, slots: &Slots) {
        match self.has_keys_outside(slots) {
            false => self.clear(0),
            true => self.drop_slots(slots),
        }
    }

    /// Whether database 0 has keys in other slots than these.
    pub(super) fn has_keys_outside(&self, slots: &Slots) -> bool {
        let tables = slots.iter().filter_map(|slot| self.index.table(0, slot));
        tables.map(Table::len).sum::<usize>() < self.len(0)
    }

    /// Deletes everything in a database.
    pub fn clear(&mut self, database: u8) {
        self.leases.clear();
        if self.len(database) == 0 {
            return;
        }
        let others = (0..DATABASES).filter(|other| *other != database);
        if others.map(|other| self.len(other)).sum::<usize>() == 0 {
            if self.versions.size() > 0 {
                for place in self.index.places() {
                    let key = self.pages.entry(place).key();
                    let key = self.index.hashing.key(database, key);
                    self.versions.changed(key.identity());
                }
            }
            // No other database has keys: free all memory at once.
            self.pages = Pages::new();
            self.index = Index::new(self.index.hashing.clone());
            self.large.clear();
            self.wheel = Wheel::new();
            self.expiring = Default::default();
            self.policy = self.eviction.policy();
        } else {
            let was_on = self.journal.pause();
            (0..SLOTS).for_each(|slot| self.clear_slot(database, slot));
            self.journal.resume(was_on);
        }
        self.journal.flush(database);
    }
}
