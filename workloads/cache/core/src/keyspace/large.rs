//! Large collections, which are never encoded whole, and the limits on the size of a collection.

use super::{Key, Keyspace, WriteError};
use crate::change::Journal;
use crate::collection::{Collection, CollectionRef, PieceCursor};
use crate::memory::EntryAddr;

/// A collection is large if it has more than this many pieces.
const MAX_WHOLE_PIECES: usize = 16;
/// During a snapshot on disk, a new collection of up to 1/N of the memory is journalled whole.
const SAVED_WHOLE_DIVISOR: usize = 64;

impl Keyspace {
    pub fn large_bytes(&self) -> usize {
        MAX_WHOLE_PIECES * self.piece_bytes
    }

    pub fn is_large(&self, addr: EntryAddr) -> bool {
        self.entry(addr).kind().is_collection()
            && self
                .collection(addr)
                .heap()
                .is_some_and(|it| it.encoded_bytes() > self.large_bytes())
    }

    /// Whether two more copies of a new collection, for a snapshot on disk, could break the memory limit.
    pub(super) fn is_too_large_to_save_whole(&self, collection: &Collection) -> bool {
        collection.encoded_bytes() > self.configured_bytes() / SAVED_WHOLE_DIVISOR
    }

    /// Checks a change of the encoded size against `maxCollectionBytes`.
    pub fn check_collection_limit(&self, from: usize, to: usize) -> Result<(), WriteError> {
        if self
            .max_collection_bytes
            .is_some_and(|max| to > max.max(from))
        {
            return Err(WriteError::CollectionOverLimit);
        }
        Ok(())
    }

    /// Checks that one command may store and journal a whole collection.
    pub fn check_collection_size(&self, collection: CollectionRef<'_>) -> Result<(), WriteError> {
        let bytes = collection.encoded_bytes();
        if !self.fits_one_frame(bytes) {
            self.check_room_for_frame(bytes, collection.bytes())?;
        }
        self.check_collection_limit(0, bytes)
    }

    /// Renames or copies a collection, and journals only the two names.
    pub fn copy_by_name(
        &mut self,
        from: &Key<'_>,
        to: &Key<'_>,
        is_move: bool,
    ) -> Result<(), WriteError> {
        if let Some(old) = self.index.find(&self.pages, to) {
            self.without_events(|keyspace| keyspace.delete(old));
        }
        let source = self.index.find(&self.pages, from);
        let Some(addr) = source.filter(|addr| self.entry(*addr).kind().is_collection()) else {
            return Ok(());
        };
        self.undo.record(|log| {
            if is_move {
                log.copy_key((to.database, to.name), (from.database, from.name), true);
            } else {
                log.delete(to.database, to.name);
            }
        });
        self.journal.touch(to.slot);
        if is_move {
            self.journal.touch(from.slot);
        }
        self.journal
            .copy_key((from.database, from.name), (to.database, to.name), is_move);
        let was_enabled = self.journal.pause();
        let was_active = std::mem::take(&mut self.undo.is_active);
        let expires = self.entry(addr).expires();
        let collection = if is_move {
            self.take_collection(addr)
        } else {
            self.collection(addr).to_collection()
        };
        let stored = self.put_collection(to, collection, expires);
        self.undo.is_active = was_active;
        self.journal.resume(was_enabled);
        stored.map(drop)
    }

    /// Appends a piece of a key to a snapshot: the first if there is no cursor. Returns the next
    /// cursor, or `None` if the key is complete or gone.
    pub fn write_piece(
        &self,
        database: u8,
        name: &[u8],
        cursor: Option<PieceCursor>,
        to: &mut Journal,
    ) -> Option<PieceCursor> {
        let addr = self.index.find(&self.pages, &self.key(database, name))?;
        if !self.is_large(addr) {
            self.write_snapshot(addr, to);
            return None;
        }
        let (collection, mut buffer) = (self.collections.get(self.entry(addr)), Vec::new());
        let cursor = cursor.unwrap_or_else(|| {
            to.put_value(self.entry(addr), &[]);
            PieceCursor::start(collection)
        });
        let (edit, next) = collection.piece(cursor, self.piece_bytes, self.hashing(), &mut buffer);
        to.edit(database, name, edit);
        next
    }

    /// Runs one step of freeing deleted collections. Returns false if there are none.
    pub fn free_garbage_step(&mut self) -> bool {
        self.collections.garbage.free_step()
    }

    /// Frees deleted collections until a result as large as these inputs fits.
    pub fn free_garbage_for(&mut self, inputs: &[Option<EntryAddr>]) {
        let bytes: usize = inputs.iter().flatten().map(|addr| self.bytes(*addr)).sum();
        while self.max_result_bytes() < bytes && self.free_garbage_step() {}
    }
}
