//! Checks what a stream's consumer reads against the history of writes.
//!
//! A write stores its ID in each of its items, on the condition that they are unchanged. Each record
//! names the write that it replaces, so an item's records must form one chain.

use std::collections::{BTreeMap, BTreeSet};

/// 0 stands for an absent item.
pub(super) type WriteId = u64;

#[derive(Default)]
pub(super) struct StreamHistory {
    writes: BTreeMap<WriteId, Write>,
    /// The write of each item's last record.
    consumed: BTreeMap<u8, WriteId>,
}

#[derive(Debug, Default)]
struct Write {
    items: BTreeSet<u8>,
    recorded: BTreeSet<u8>,
    /// `None` if the client does not know.
    has_committed: Option<bool>,
}

impl StreamHistory {
    pub fn on_write(&mut self, items: BTreeSet<u8>) -> WriteId {
        let id = self.writes.len() as WriteId + 1;
        self.writes.insert(
            id,
            Write {
                items,
                ..Write::default()
            },
        );
        id
    }

    pub fn on_outcome(&mut self, id: WriteId, has_committed: bool) {
        self.write(id).has_committed = Some(has_committed);
    }

    pub fn on_record(&mut self, item: u8, old: WriteId, new: WriteId) {
        let last = self.consumed.insert(item, new).unwrap_or(0);
        assert!(
            last == old,
            "stream: item {item} changes from write {old} to {new}, after the record of {last}"
        );
        self.write(new).recorded.insert(item);
    }

    /// Runs when the consumer has read everything. `stored` has the table's items.
    pub fn check(&self, stored: &BTreeMap<u8, WriteId>) {
        for (id, write) in &self.writes {
            let is_valid = if write.has_committed.unwrap_or(!write.recorded.is_empty()) {
                write.recorded == write.items
            } else {
                write.recorded.is_empty()
            };
            assert!(
                is_valid,
                "stream: write {id} has the wrong records: {write:?}"
            );
        }
        assert!(
            self.consumed == *stored,
            "stream: it ends at {:?}, but the table has {stored:?}",
            self.consumed
        );
    }

    fn write(&mut self, id: WriteId) -> &mut Write {
        self.writes.get_mut(&id).expect("the write was sent")
    }
}
