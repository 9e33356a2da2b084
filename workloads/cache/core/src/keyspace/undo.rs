//! The undo log, which takes back the writes of a script that exceeds its limits.
//!
//! Each write records its inverse, so undoing costs about as much as the writes did. Nothing is evicted while the log is active.

use super::Keyspace;
use crate::change::{Change, Journal, JournalMark, frames};
use crate::collection::Collection;
use crate::memory::{Entry, Kind};

#[derive(Debug)]
pub(super) struct UndoLog {
    pub is_active: bool,
    /// The most memory for the data, this log and the script's other needs together.
    pub limit: usize,
    /// What the request had written to the journal before the script. `limit` has left room for it.
    pub written_before: usize,
    /// One frame per inverse change.
    log: Journal,
    /// The deleted collections, one for each `Put` of a collection in the log.
    collections: Vec<Collection>,
    collection_bytes: usize,
    /// The end of the replication journal before the first write.
    mark: JournalMark,
}

impl UndoLog {
    pub fn new() -> Self {
        Self {
            is_active: false,
            limit: 0,
            written_before: 0,
            log: Journal::new(true),
            collections: Vec::new(),
            collection_bytes: 0,
            mark: JournalMark::default(),
        }
    }

    pub fn bytes(&self) -> usize {
        self.log.bytes().len() + self.collection_bytes
    }

    #[inline]
    pub fn record(&mut self, inverse: impl FnOnce(&mut Journal)) {
        if self.is_active {
            inverse(&mut self.log);
            self.log.end_frame();
        }
    }

    pub fn record_deletion(&mut self, entry: Entry<'_>) {
        self.record(|log| match entry.kind() {
            Kind::Demoted => log.demote(entry.database(), entry.key()),
            _ => log.put(entry),
        });
    }

    /// Keeps the collection of the entry whose deletion was just recorded.
    pub fn keep(&mut self, collection: Collection) {
        self.collection_bytes += size_of::<Collection>() + collection.bytes();
        self.collections.push(collection);
    }
}

impl Keyspace {
    /// Starts to record writes.
    pub fn begin_undo(&mut self) {
        assert!(!self.undo.is_active, "scripts do not nest");
        (self.undo.is_active, self.defers_eviction) = (true, true);
        self.undo.mark = self.journal.mark();
        self.undo.limit = self.script_limit();
        self.undo.written_before = self.journal.written();
    }

    /// Keeps the writes since [`Self::begin_undo`].
    pub fn commit(&mut self) {
        (self.undo.is_active, self.defers_eviction) = (false, false);
        self.undo.log.clear();
        self.undo.collection_bytes = 0;
        for collection in std::mem::take(&mut self.undo.collections) {
            self.collections.garbage.push(collection);
        }
    }

    /// Takes back the writes since [`Self::begin_undo`]. Replicas never see them.
    pub fn roll_back(&mut self) {
        let mut undo = std::mem::replace(&mut self.undo, UndoLog::new());
        assert!(undo.is_active, "the journal's mark is from this script");
        self.journal.truncate(undo.mark);
        let was_enabled = self.journal.pause();
        // The inverse changes must apply exactly, as a primary's changes do on a replica: no key
        // expires or is evicted meanwhile, and the memory budget refuses nothing.
        let was_replica = std::mem::replace(&mut self.is_replica, true);
        let mut lost = Vec::new();
        let log: Vec<_> = frames(undo.log.bytes()).collect();
        self.without_events(|keyspace| {
            for change in log.iter().rev().flat_map(|frame| frame.changes()).flatten() {
                let is_undone = match change {
                    Change::Put {
                        database,
                        key,
                        kind,
                        expires,
                        ..
                    } if kind.is_collection() => {
                        let key = keyspace.key(database, key);
                        undo.collections
                            .pop()
                            .is_some_and(|it| keyspace.put_collection(&key, it, expires).is_ok())
                    }
                    Change::Demote { database, key } => {
                        lost.push(keyspace.key(database, key));
                        true
                    }
                    change => keyspace.apply_change(change).is_ok(),
                };
                assert!(is_undone, "a value that was stored can be stored again");
            }
        });
        self.repack();
        (self.is_replica, self.defers_eviction) = (was_replica, false);
        self.journal.resume(was_enabled);
        // A value that was only in the tier counts as evicted.
        for key in lost {
            self.journal.touch(key.slot);
            self.journal.delete(key.database, key.name);
        }
    }
}
