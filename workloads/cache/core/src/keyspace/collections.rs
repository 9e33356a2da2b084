//! Stores the collections of the keyspace, and accounts for their memory.

use super::defrag::{DefragCursor, Originals, STEP_BYTES};
use super::events::Cause;
use super::field_expiry::FieldTimers;
use super::{Key, Keyspace, WriteError};
use crate::Millis;
use crate::change::Journal;
use crate::collection::{Collection, CollectionRef, Edit, Garbage, MEMORY_OVERHEAD, Packed};
use crate::memory::{Entry, EntryAddr, EntryLayout, Kind};
use crate::progress::Progress;
use crate::stream::Stream;

/// Unless it is packed, an entry's value is the collection's type and its handle.
pub(super) const VALUE_BYTES: usize = 5;
/// The memory of a collection's box.
const BOX_BYTES: usize = size_of::<Collection>() + 16;

/// The collections on the heap, by handle.
#[derive(Debug, Default)]
pub(super) struct Collections {
    slab: Vec<Option<Box<Collection>>>,
    free: Vec<u32>,
    totals: Totals,
    pub garbage: Garbage,
    pub field_timers: FieldTimers,
}

#[derive(Debug, Default)]
struct Totals {
    bytes: usize,
    /// The number of collections by the binary logarithm of their longest element.
    counts: [u32; 32],
    /// One bit for each count that is not zero.
    occupied: u32,
}

impl Totals {
    fn class(collection: &Collection) -> usize {
        collection.longest_element().max(1).ilog2().min(31) as usize
    }

    fn add(&mut self, collection: &Collection) {
        let class = Self::class(collection);
        self.bytes += BOX_BYTES + collection.bytes();
        self.counts[class] += 1;
        self.occupied |= 1 << class;
    }

    fn remove(&mut self, collection: &Collection) {
        let class = Self::class(collection);
        self.bytes -= BOX_BYTES + collection.bytes();
        self.counts[class] -= 1;
        if self.counts[class] == 0 {
            self.occupied &= !(1 << class);
        }
    }
}

fn handle(entry: Entry<'_>) -> usize {
    entry
        .value()
        .last_chunk()
        .map_or(usize::MAX, |bytes| u32::from_le_bytes(*bytes) as usize)
}

impl Collections {
    pub fn clear(&mut self, progress: &Progress) {
        let old = std::mem::take(self);
        self.garbage = old.garbage;
        for collection in old.slab.into_iter().flatten() {
            progress.step();
            self.garbage.push(*collection);
        }
    }

    pub fn bytes(&self) -> usize {
        self.totals.bytes
            + self.garbage.bytes()
            + self.field_timers.bytes()
            + self.slab.len() * size_of::<usize>()
            + self.free.len() * size_of::<u32>()
    }

    /// The size of the largest element, to within a half.
    pub fn largest(&self) -> usize {
        self.totals
            .occupied
            .checked_ilog2()
            .map_or(0, |class| (3 << class) / 2)
    }

    pub fn get(&self, entry: Entry<'_>) -> &Collection {
        self.slab[handle(entry)]
            .as_ref()
            .expect("an entry's handle is in use")
    }

    pub fn insert(&mut self, collection: Collection) -> u32 {
        self.totals.add(&collection);
        let handle = self.free.pop().unwrap_or_else(|| {
            self.slab.push(None);
            self.slab.len() as u32 - 1
        });
        self.slab[handle as usize] = Some(Box::new(collection));
        handle
    }

    /// Replaces the collection at the cursor by a copy, or the next elements of a large one. Returns false at the end.
    pub fn reallocate(&mut self, cursor: &mut DefragCursor, originals: &mut Originals) -> bool {
        match self.slab.get_mut(cursor.handle) {
            None => return false,
            Some(Some(small)) if small.bytes() <= STEP_BYTES => {
                let (copy, bytes) = (small.clone(), BOX_BYTES + small.bytes());
                self.totals.remove(small);
                self.totals.add(&copy);
                let original = std::mem::replace(small, copy);
                originals.push(original, bytes);
            }
            Some(Some(large)) if cursor.element < large.len() => {
                let (mut elements, mut bytes) = (Vec::new(), 0);
                while cursor.element < large.len() && bytes < STEP_BYTES {
                    bytes += MEMORY_OVERHEAD;
                    for original in large.reallocate(cursor.element, STEP_BYTES) {
                        bytes += original.len();
                        elements.push(original);
                    }
                    cursor.element += 1;
                }
                originals.push(Box::new(elements), bytes);
                return true;
            }
            Some(_) => {}
        }
        (cursor.handle, cursor.element) = (cursor.handle + 1, 0);
        true
    }

    /// Removes an entry's collection, if it has one on the heap.
    pub fn remove(&mut self, entry: Entry<'_>) -> Option<Box<Collection>> {
        if !entry.kind().is_collection() || entry.is_packed() {
            return None;
        }
        let collection = self.slab[handle(entry)].take()?;
        self.free.push(handle(entry) as u32);
        self.totals.remove(&collection);
        let expiry = collection.first_field_expiry();
        self.field_timers
            .reset(entry.database(), entry.key(), expiry, None);
        Some(collection)
    }
}

impl Keyspace {
    /// The value of an entry that is a collection.
    #[inline]
    pub fn collection(&self, addr: EntryAddr) -> CollectionRef<'_> {
        let entry = self.entry(addr);
        if entry.is_packed() {
            CollectionRef::Packed(Packed::new(entry.value()))
        } else {
            self.collections.get(entry).view()
        }
    }

    /// A key's collection, if it has one and has not expired. This has no side effects.
    pub fn peek_collection(&self, key: &Key<'_>) -> Option<CollectionRef<'_>> {
        self.peek(key).filter(|it| it.kind().is_collection())?;
        Some(self.collection(self.index.find(&self.pages, key)?))
    }

    pub fn as_stream(&self, entry: Entry<'_>) -> Option<Stream<'_>> {
        match (entry.kind() == Kind::Stream).then(|| self.collections.get(entry))? {
            Collection::Stream(records) => Some(Stream(records)),
            _ => None,
        }
    }

    /// The value of an entry that is a stream.
    pub fn stream(&self, addr: EntryAddr) -> Stream<'_> {
        self.as_stream(self.entry(addr))
            .expect("the type was checked")
    }

    /// The score of a member of a set or sorted set, if both exist.
    pub fn score(&self, addr: Option<EntryAddr>, member: &[u8]) -> Option<f64> {
        self.collection(addr?).score(member, self.hashing())
    }

    /// Creates or replaces a key. It evicts nothing, so the addresses of other entries stay valid.
    pub fn put_collection(
        &mut self,
        key: &Key<'_>,
        mut collection: Collection,
        expires: Option<Millis>,
    ) -> Result<EntryAddr, WriteError> {
        collection.choose_form(self.node_sizes, self.hashing());
        let field_expiry = collection.first_field_expiry();
        let kind = collection.kind();
        let without_handle: [u8; VALUE_BYTES] = [kind.bits(), 0, 0, 0, 0];
        let value = match collection.view() {
            CollectionRef::Packed(packed) => packed.as_bytes(),
            CollectionRef::Heap(_) => &without_handle,
        };
        let layout = EntryLayout {
            kind,
            database: key.database,
            key: key.name.len(),
            value: value.len(),
            expires,
        };
        let deferred = std::mem::replace(&mut self.defers_eviction, true);
        let stored = self.store(key, layout, |to| to.copy_from_slice(value));
        self.defers_eviction = deferred;
        let addr = stored?;
        let timers = &mut self.collections.field_timers;
        timers.reset(key.database, key.name, None, field_expiry);
        if self.journal.is_saving()
            && self.journal.log.is_none()
            && self.is_too_large_to_save_whole(&collection)
        {
            // A copy onto itself deletes the key at the receiver, and makes the snapshot send it in pieces.
            let name = (key.database, key.name);
            self.journal.copy_key(name, name, false);
        } else if self.journal.is_enabled() {
            self.journal.touch(key.slot);
            self.journal
                .put_value(self.pages.entry(addr), &collection.view().encode());
        }
        if collection.view().heap().is_some() {
            self.move_to_heap(addr, collection);
        }
        self.events.record(key, Cause::Written);
        Ok(addr)
    }

    /// Deletes a key and returns its collection, without copying it unless the deletion may be undone.
    pub fn take_collection(&mut self, addr: EntryAddr) -> Collection {
        self.export_before_removal(addr, Cause::Deleted);
        let taken = (!self.undo.is_active)
            .then(|| self.collections.remove(self.pages.entry(addr)))
            .flatten();
        let collection =
            taken.map_or_else(|| self.collection(addr).to_collection(), |taken| *taken);
        self.delete(addr);
        collection
    }

    /// Changes a collection. It evicts and moves nothing. Call [`Self::delete_if_empty`] after the last removal.
    pub fn edit(&mut self, key: &Key<'_>, addr: EntryAddr, edit: Edit<'_>) {
        self.export_before_write(key);
        let avoids_ranks =
            self.journal.is_enabled() && matches!(edit, Edit::Splice { .. }) && self.is_large(addr);
        let Collections {
            slab,
            totals,
            field_timers,
            ..
        } = &mut self.collections;
        let entry = self.pages.entry(addr);
        let is_packed = entry.is_packed();
        let collection = if is_packed {
            self.packer
                .load(Packed::new(entry.value()), self.node_sizes)
        } else {
            slab[handle(entry)]
                .as_deref_mut()
                .expect("an entry's handle is in use")
        };
        if self.undo.is_active {
            collection.invert(edit, &self.index.hashing, |inverse| {
                self.undo
                    .record(|log| log.edit(key.database, key.name, inverse))
            });
        }
        let replicated = if avoids_ranks {
            collection.without_ranks(edit)
        } else {
            edit
        };
        self.journal.edit(key.database, key.name, replicated);
        if is_packed {
            collection.apply(edit, &self.index.hashing);
            self.store_packed(key, addr);
        } else {
            let field_expiry = collection.first_field_expiry();
            totals.remove(collection);
            collection.apply(edit, &self.index.hashing);
            totals.add(collection);
            field_timers.reset(
                key.database,
                key.name,
                field_expiry,
                collection.first_field_expiry(),
            );
            if collection.has_shrunk(self.node_sizes) {
                self.packer.schedule(key);
            }
        }
        self.on_write(key);
        self.touch(addr);
        self.events.record(key, Cause::Written);
        self.journal.touch(key.slot);
    }

    pub fn delete_if_empty(&mut self, addr: EntryAddr) {
        if self.collection(addr).len() == 0 {
            self.delete(addr);
        }
    }

    /// Appends an entry to a snapshot. Only this member can read its tier, so replicas get no value from there.
    pub fn write_snapshot(&self, addr: EntryAddr, to: &mut Journal) {
        match self.entry(addr).kind() {
            Kind::String | Kind::Hash => to.put(self.entry(addr)),
            Kind::Demoted if self.journal.is_saving() => to.put(self.entry(addr)),
            Kind::Demoted => {}
            _ => self.write_parts(addr, to),
        }
    }

    /// Writes a whole collection as many frames. Loading it in one step could outlast the receiver's lease.
    fn write_parts(&self, addr: EntryAddr, to: &mut Journal) {
        let (entry, collection, mut part) = (self.entry(addr), self.collection(addr), Vec::new());
        let mut next = collection.encode_part(0, self.piece_bytes, &mut part);
        to.put_value(entry, &part);
        while next < collection.len() {
            part.clear();
            next = collection.encode_part(next, self.piece_bytes, &mut part);
            to.end_frame();
            to.edit(entry.database(), entry.key(), Edit::Extend(&part));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_class_counts_until_its_last_collection_is_removed() {
        let (mut collections, set) = (Collections::default(), Collection::new(Kind::Set));
        collections.totals.add(&set);
        collections.totals.add(&set);
        let largest = collections.largest();
        assert!(largest > 0);
        for expected in [largest, 0] {
            collections.totals.remove(&set);
            assert_eq!(collections.largest(), expected);
        }
    }
}
