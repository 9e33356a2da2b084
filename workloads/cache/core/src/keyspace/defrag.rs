//! Active defragmentation of the system allocator's heap, which holds collections and the tables of the key index.
//!
//! After most collections are freed, the remaining allocations keep the heap's pages resident. A pass copies each of them. A
//! best-fit allocator puts the copies into its smallest holes, so the other holes merge until they can be returned to the kernel.

use std::any::Any;

use super::{DATABASES, Keyspace};
use crate::slot::SLOTS;

/// The bytes that one step copies. No larger structure is copied whole.
pub(super) const STEP_BYTES: usize = 256 << 10;
/// The work of visiting a table or a handle, in bytes.
const VISIT_BYTES: usize = 16;

/// The progress of a defragmentation pass. The keyspace may change between its steps.
#[derive(Clone, Copy, Debug, Default)]
pub struct DefragCursor {
    table: usize,
    pub(super) handle: usize,
    /// The position within a large collection.
    pub(super) element: usize,
}

/// What a step has replaced. It is freed at the end, because the allocator would give each freed block to the next copy.
#[derive(Default)]
pub(super) struct Originals {
    values: Vec<Box<dyn Any>>,
    bytes: usize,
}

impl Originals {
    pub fn push(&mut self, value: Box<dyn Any>, bytes: usize) {
        self.values.push(value);
        self.bytes += bytes;
    }
}

impl Keyspace {
    /// Runs one bounded step of a pass. Returns whether more follow.
    pub fn defragment_heap(&mut self, cursor: &mut DefragCursor) -> bool {
        let (mut originals, mut tables) = (Originals::default(), Vec::new());
        let slots = usize::from(SLOTS);
        while originals.bytes < STEP_BYTES {
            originals.bytes += VISIT_BYTES;
            if cursor.table < usize::from(DATABASES) * slots {
                let (database, slot) = (cursor.table / slots, cursor.table % slots);
                if let Some(table) = self.index.reallocate(database, slot, STEP_BYTES) {
                    originals.bytes += table.bytes();
                    tables.push(table);
                }
                cursor.table += 1;
            } else if !self.collections.reallocate(cursor, &mut originals) {
                return false;
            }
        }
        true
    }
}
