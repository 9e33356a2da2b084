//! Writes a node's batches to a store with a write-back cache, and decides when they may use its
//! redo log.

use quorate_store::{Batch, StateError, StateStore as _};

use super::state::Node;
use crate::planted::planted;
use crate::write_back::WriteBackStore;

impl Node<WriteBackStore> {
    /// Writes the batch of [`Node::ready`]. The caller then flushes the store.
    pub fn write(&self, batch: Batch) -> Result<(), StateError> {
        let store = self.replica.store();
        if planted!(DefersBeforeUpgrade) {
            return store.write_deferred(batch);
        }
        // From the first move on, the store has a format that releases without the log refuse.
        let is_upgraded = !self.replica.moved().is_empty();
        if is_upgraded && !self.is_disk_full {
            store.write_deferred(batch)
        } else {
            store.write(batch)
        }
    }

    /// Retires some records of an idle redo log. The caller runs it after the commit of each tick.
    /// It needs no flush, because it changes no row's value.
    pub fn shorten_log(&self) -> Result<(), StateError> {
        self.replica.store().tick(!self.is_disk_full)
    }
}
