//! A row: the CRDT state of one key, map field, set element, JSON field or idempotency key.

use super::entry::{Entry, EntryId, Kind};
use super::mask::Mask;
use crate::causal::{Dependencies, Dot, VersionVector};

/// The expiry time of a key whose expiry was removed. It wins over any concurrent expiry.
pub const NEVER: u64 = u64::MAX;

/// A row. An empty one is not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Row {
    /// Sorted by ID, without repeats.
    pub entries: Vec<Entry>,
    /// In a key's head row, what the writes of the key depend on. They are not hashed.
    pub dependencies: Dependencies,
    /// The mask of its key while a request uses the row. It is not stored.
    pub mask: Mask,
}

impl Row {
    /// The winning entry of the LWW register.
    pub fn last_write(&self) -> Option<&Entry> {
        self.live(Kind::LWW).max_by(|a, b| a.time.cmp(&b.time))
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.dependencies.is_empty()
    }

    /// Whether an entry has an update, a removal or a fold that `version` does not cover.
    pub fn has_update_beyond(&self, version: &VersionVector) -> bool {
        let mut dots = self.entries.iter().flat_map(Entry::dots);
        dots.any(|dot| !version.covers(dot))
    }

    /// The live entries that are not hidden.
    pub fn all_live(&self) -> impl Iterator<Item = &Entry> + Clone {
        self.entries
            .iter()
            .filter(|entry| entry.is_live() && !self.mask.hides(entry))
    }

    pub fn live(&self, kind: Kind) -> impl Iterator<Item = &Entry> + Clone {
        self.all_live().filter(move |entry| entry.id.kind == kind)
    }

    pub fn has(&self, kind: Kind) -> bool {
        self.live(kind).next().is_some()
    }

    pub fn get(&self, id: EntryId) -> Option<&Entry> {
        self.position(id).ok().map(|at| &self.entries[at])
    }

    /// The entry with this ID, unless it is absent or a tombstone.
    pub fn live_mut(&mut self, id: EntryId) -> Option<&mut Entry> {
        let at = self.position(id).ok()?;
        Some(&mut self.entries[at]).filter(|entry| entry.is_live())
    }

    /// Inserts an entry, or overwrites the one with its ID.
    pub fn put(&mut self, entry: Entry) {
        match self.position(entry.id) {
            Ok(at) => self.entries[at] = entry,
            Err(at) => self.entries.insert(at, entry),
        }
    }

    /// Removes the live entries that match, hidden or not, and returns whether there were any.
    pub fn remove(&mut self, by: Dot, matches: impl Fn(&Entry) -> bool) -> bool {
        let mut has_removed = false;
        for entry in &mut self.entries {
            if entry.is_live() && matches(entry) {
                entry.remove(by);
                has_removed = true;
            }
        }
        has_removed
    }

    /// Writes an entry that replaces all observed ones of its kind.
    pub fn replace(&mut self, entry: Entry) {
        self.remove(entry.dot(), |other| other.id.kind == entry.id.kind);
        self.put(entry);
    }

    /// Updates an actor's counter total. `own` is a new entry of that actor.
    pub fn increment(&mut self, mut own: Entry, add: impl FnOnce(i128) -> i128) {
        // A hidden total keeps its slot.
        let visible = self
            .live(own.id.kind)
            .find(|entry| entry.id.actor == own.id.actor);
        own.id = visible.map_or_else(|| self.free_id(own.id), |entry| entry.id);
        match self.live_mut(own.id) {
            Some(entry) => {
                (entry.seq, entry.time, entry.total) = (own.seq, own.time, add(entry.total))
            }
            None => self.put(Entry {
                total: add(0),
                ..own
            }),
        }
    }

    /// Merges an entry. If this row lacks it although its update `is_known`, its tombstone was pruned, and it is ignored.
    pub fn join(&mut self, entry: &Entry, is_known: impl Fn(Dot) -> bool) {
        match self.position(entry.id) {
            Ok(at) => self.entries[at].join(entry),
            Err(_) if is_known(entry.dot()) => {}
            Err(at) => self.entries.insert(at, entry.clone()),
        }
    }

    /// The first ID, from this index on, that no live entry has.
    pub fn free_id(&self, mut id: EntryId) -> EntryId {
        while self.get(id).is_some_and(Entry::is_live) {
            id.index += 1;
        }
        id
    }

    fn position(&self, id: EntryId) -> Result<usize, usize> {
        self.entries.binary_search_by_key(&id, |entry| entry.id)
    }
}
