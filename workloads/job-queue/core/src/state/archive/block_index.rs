//! The archive's search indexes: block range indexes with Bloom filters, like PostgreSQL's BRIN.
//!
//! | Key below `archive/PARTITION/INDEX/` | Value |
//! |---|---|
//! | `entry/POSITION` | the fields of one job or workflow that a search can select by, as JSON |
//! | `block/NUMBER` | a block of positions: its number of entries, then a filter of their terms |
//!
//! An entry's terms are its state, queue and workflow, and each substring of its name of up to three
//! bytes. A search reads the filters, and the entries of only those blocks that have all its terms.
//! A filter keeps the terms of removed entries until its block is empty.

use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::records::Partition;
use super::store::{ArchiveStore, Order, to_json};
use crate::api::Filter;
use crate::job::{Job, JobState, WorkflowId};
use crate::state::graph::Change;

const COUNT_BYTES: usize = size_of::<u32>();
const FILTER_BITS: usize = 8192;
const BLOCK_BYTES: usize = COUNT_BYTES + FILTER_BITS / 8;
const MAX_GRAM_BYTES: usize = 3;

/// One index. Its block size, like the terms and their hash, is part of the stored format.
#[derive(Clone, Copy, Debug)]
pub(super) struct BlockIndex {
    name: &'static str,
    block_size: u64,
}

pub(super) const JOBS_BY_ID: BlockIndex = BlockIndex {
    name: "jobs",
    block_size: 256,
};
/// A job uses several revisions, and only its last is indexed.
pub(super) const JOBS_BY_REVISION: BlockIndex = BlockIndex {
    name: "revisions",
    block_size: 2048,
};
/// The IDs between two workflows belong to jobs.
pub(super) const WORKFLOWS_BY_ID: BlockIndex = BlockIndex {
    name: "workflows",
    block_size: 1024,
};

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Entry {
    pub id: u64,
    pub state: JobState,
    pub name: String,
    /// Empty for a workflow.
    pub queue: String,
    pub workflow: Option<WorkflowId>,
}

impl Entry {
    pub fn of(job: &Job) -> Self {
        Self {
            id: job.id,
            state: job.shown_state(),
            name: job.spec.name.clone(),
            queue: job.spec.queue.clone(),
            workflow: job.task.as_ref().map(|task| task.workflow),
        }
    }

    fn terms(&self) -> Vec<usize> {
        let mut terms = field_terms(Some(self.state), Some(&self.queue), self.workflow);
        for length in 1..=MAX_GRAM_BYTES {
            terms.extend(name_terms(&self.name, length));
        }
        terms
    }
}

/// The filter's bit for a term: FNV-1a, without regard to case.
fn term(field: u8, value: &[u8]) -> usize {
    let bytes = std::iter::once(&field).chain(value);
    let hash = bytes.fold(0x811c_9dc5_u32, |hash, byte| {
        (hash ^ u32::from(byte.to_ascii_lowercase())).wrapping_mul(0x0100_0193)
    });
    (hash ^ (hash >> 16)) as usize % FILTER_BITS
}

fn field_terms(
    state: Option<JobState>,
    queue: Option<&str>,
    workflow: Option<WorkflowId>,
) -> Vec<usize> {
    let terms = [
        state.map(|state| term(b's', state.to_string().as_bytes())),
        queue.map(|queue| term(b'q', queue.as_bytes())),
        workflow.map(|id| term(b'w', id.to_string().as_bytes())),
    ];
    terms.into_iter().flatten().collect()
}

fn name_terms(name: &str, length: usize) -> impl Iterator<Item = usize> {
    name.as_bytes().windows(length).map(|gram| term(b'n', gram))
}

/// The terms that each entry has if it matches.
fn required_terms(filter: &Filter) -> Vec<usize> {
    let mut terms = field_terms(filter.state, filter.queue.as_deref(), filter.workflow);
    if let Some(name) = &filter.name {
        terms.extend(name_terms(name, name.len().clamp(1, MAX_GRAM_BYTES)));
    }
    terms
}

/// The byte of a block that has a term's bit, and the bit's mask.
fn locate(term: usize) -> (usize, u8) {
    (COUNT_BYTES + term / 8, 1 << (term % 8))
}

/// The result of a search in one partition.
#[derive(Default)]
pub(super) struct Matches {
    /// Pairs of a position and an ID.
    pub found: Vec<(u64, u64)>,
    /// The blocks and entries that were read.
    pub keys_read: u64,
}

impl BlockIndex {
    fn key(self, partition: Partition, kind: &str, number: u64) -> String {
        format!("{partition}/{}/{kind}/{number:016x}", self.name)
    }

    pub fn update(
        self,
        store: &mut ArchiveStore,
        partition: Partition,
        position: u64,
        entry: &Entry,
        change: Change,
    ) {
        let key = self.key(partition, "block", position / self.block_size);
        let mut block = store.get(&key).map_or(vec![0; BLOCK_BYTES], Vec::from);
        let count = block.first_chunk().filter(|_| block.len() == BLOCK_BYTES);
        let count = count.map(|bytes| u32::from_be_bytes(*bytes));
        let count = count.and_then(|count| match change {
            Change::Add => count.checked_add(1),
            Change::Remove => count.checked_sub(1),
        });
        let Some(count) = count else {
            return store.report_damage(&key);
        };
        block[..COUNT_BYTES].copy_from_slice(&count.to_be_bytes());
        if change == Change::Add {
            for (byte, mask) in entry.terms().into_iter().map(locate) {
                block[byte] |= mask;
            }
        }
        store.write(key, (count > 0).then(|| Bytes::from(block)));
        store.write(
            self.key(partition, "entry", position),
            change.value(|| to_json(entry)),
        );
    }

    /// Finds the first `filter.limit + 1` matches within `positions`.
    pub fn search(
        self,
        store: &ArchiveStore,
        partition: Partition,
        positions: &Range<u64>,
        order: Order,
        filter: &Filter,
    ) -> Matches {
        let keys = |kind, numbers: Range<u64>| {
            self.key(partition, kind, numbers.start)..self.key(partition, kind, numbers.end)
        };
        let terms = required_terms(filter);
        let blocks = positions.start / self.block_size..positions.end.div_ceil(self.block_size);
        let mut matches = Matches::default();
        store.scan(keys("block", blocks), order, |key, block| {
            matches.keys_read += 1;
            let Some(number) = store
                .last_number(key)
                .filter(|_| block.len() == BLOCK_BYTES)
            else {
                store.report_damage(key);
                return false;
            };
            let mut bits = terms.iter().copied().map(locate);
            if !bits.all(|(byte, mask)| block[byte] & mask != 0) {
                return true;
            }
            let first = number * self.block_size;
            let within = positions.start.max(first)..positions.end.min(first + self.block_size);
            store.scan(keys("entry", within), order, |key, json| {
                matches.keys_read += 1;
                if let Some(it) = store.decode::<Entry>(key, json)
                    && filter.matches(it.id, it.state, &it.name, &it.queue, it.workflow)
                    && let Some(position) = store.last_number(key)
                {
                    matches.found.push((position, it.id));
                }
                matches.found.len() <= filter.limit
            });
            matches.found.len() <= filter.limit
        });
        matches
    }
}
