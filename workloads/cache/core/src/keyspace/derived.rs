//! Computes and stores the results of `SUNIONSTORE` and the like. A large one is replicated as its
//! [`Derivation`], which needs neither a frame nor buffers of its size.

use super::{Key, Keyspace, WriteError};
use crate::collection::{Collection, CollectionRef, Derivation, Input};
use crate::memory::Kind;

impl Keyspace {
    /// The values of the sources. Returns `None` unless each has the length that the primary saw.
    pub fn inputs(&self, database: u8, derivation: &Derivation<'_>) -> Option<Vec<Input<'_>>> {
        let inputs = derivation.sources.iter().map(|source| {
            if source.len == 0 {
                return Some((CollectionRef::EMPTY_SORTED_SET, source.weight));
            }
            let addr = self
                .index
                .find(&self.pages, &self.key(database, source.name))?;
            let is_set = matches!(self.entry(addr).kind(), Kind::Set | Kind::SortedSet);
            let set = is_set.then(|| self.collection(addr))?;
            (set.len() == source.len).then_some((set, source.weight))
        });
        inputs.collect()
    }

    /// Computes the result of a command, which has just looked up the sources.
    pub fn derive(
        &self,
        database: u8,
        derivation: &Derivation<'_>,
    ) -> Result<Collection, WriteError> {
        let inputs = self
            .inputs(database, derivation)
            .expect("the sources are unchanged");
        derivation
            .compute(
                inputs,
                self.max_result_bytes(),
                self.hashing(),
                &self.progress,
            )
            .ok_or(WriteError::OutOfMemory)
    }

    /// Whether to journal the derivation instead of its result.
    pub fn journals_derivation(
        &self,
        key: &Key<'_>,
        derivation: &Derivation<'_>,
        result: &Collection,
    ) -> bool {
        let bytes = result.encoded_bytes();
        let is_large = self.journal.is_replicated() && bytes > self.large_bytes();
        let is_in_slot = |name| self.key(key.database, name).slot == key.slot;
        (is_large || !self.fits_one_frame(bytes))
            // A migration may cover only some of the slots.
            && (!self.is_sharded || derivation.source_names().all(is_in_slot))
    }

    /// Stores a result, and journals only its derivation.
    pub fn put_derived(
        &mut self,
        key: &Key<'_>,
        derivation: &Derivation<'_>,
        result: Collection,
    ) -> Result<(), WriteError> {
        self.check_collection_limit(0, result.encoded_bytes())?;
        // The deletion of the old value must not precede the derivation, which may read it.
        let was_enabled = self.journal.pause();
        let stored = self.put_collection(key, result, None);
        self.journal.resume(was_enabled);
        stored?;
        self.journal.touch(key.slot);
        self.journal.derive(key.database, key.name, derivation);
        Ok(())
    }

    /// Computes a result as the primary did. Without complete sources it deletes the target: a
    /// snapshot in progress sends it later, and after an eviction it counts as evicted too.
    pub(super) fn apply_derivation(
        &mut self,
        key: &Key<'_>,
        derivation: &Derivation<'_>,
    ) -> Result<(), WriteError> {
        // The primary has made room for the result, and this member must have the same.
        while self.free_garbage_step() {
            self.progress.step();
        }
        let result = self.inputs(key.database, derivation).and_then(|inputs| {
            derivation.compute(inputs, usize::MAX, self.hashing(), &self.progress)
        });
        if let Some(result) = result.filter(|it| it.len() > 0) {
            self.put_collection(key, result, None)?;
        } else if let Some(addr) = self.index.find(&self.pages, key) {
            self.delete(addr);
        }
        Ok(())
    }
}
