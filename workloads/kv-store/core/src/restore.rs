//! Restores a backup over all members.
//!
//! One member checks the whole backup ([`RestorePlan`]), and creates a store with one empty range.
//! The metadata group's leader then sends the records, in key order, through the log of the last
//! range ([`Load`]). That range starts a new last range whenever it is full. Placement moves the
//! last range from member to member, so the full ones are spread without being copied.
//!
//! # Invariants
//! - Only the last range is incomplete. It has a [`RestoreState`], and serves nothing.
//! - A batch applies only at the position that the last range has reached. A repeated batch, or one
//!   of a deposed leader, therefore neither skips a key nor overwrites a later write.

use std::collections::VecDeque;
use std::io;

use bytes::Bytes;
use quorate_multi_raft_core::{GroupId, metadata};
use quorate_store::StateError;

use crate::api::{Error, Version};
use crate::keys;
use crate::placement::{FIRST_RANGE, restoring_metadata};
use crate::planted::planted;
use crate::range::layout::{self, STATE, decode, encode};
use crate::range::{
    Descriptor, Entry, Op, Outcome, RangeState, Record, Request, Response, RestoreBatch,
    RestorePosition, RestoreState,
};

/// A batch ends with the record that reaches this size, or half a range's.
const MAX_BATCH_BYTES: u64 = 1 << 20;

/// State machine pairs of one group.
pub type GroupRows = (GroupId, Vec<(Bytes, Bytes)>);

/// A restore in progress, as one member sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreStatus {
    /// Identifies the backup.
    pub backup: String,
    /// Whether this member sends the batches.
    pub is_loader: bool,
    /// Whether placement has kept up, so that the loader may send another.
    pub may_load: bool,
}

/// Checks a backup's records, and builds the empty store that will receive them.
#[derive(Debug)]
pub struct RestorePlan {
    range_bytes: u64,
    version: Version,
    bytes: u64,
    last_key: Bytes,
}

impl RestorePlan {
    /// Plans ranges of about `range_bytes`. Their versions start at `version`, which must exceed
    /// every version that the original cluster has assigned, also after the backup.
    pub fn new(range_bytes: u64, version: Version) -> Self {
        assert!(range_bytes > 0);
        Self {
            range_bytes,
            version,
            bytes: 0,
            last_key: keys::MIN,
        }
    }

    /// Checks the next keys and their encoded [`Record`]s.
    pub fn check(&mut self, records: Vec<(Bytes, Bytes)>) -> Result<(), StateError> {
        for (key, value) in records {
            if key <= self.last_key || key >= keys::MAX {
                return Err(io::Error::other("the backup's keys are out of order").into());
            }
            let mut record: Record = decode(value)?;
            if record.version >= self.version {
                let why = "versions would repeat: correct this member's clock";
                return Err(io::Error::other(why).into());
            }
            record.version = self.version;
            self.bytes += layout::size(&key, &record);
            self.last_key = key;
        }
        Ok(())
    }

    /// The rows of the first range and of the metadata group. `backup` identifies the backup.
    pub fn finish(self, backup: String) -> [GroupRows; 2] {
        let last_id = FIRST_RANGE + self.bytes / self.range_bytes;
        let first = RangeState {
            descriptor: Descriptor {
                id: FIRST_RANGE,
                start: keys::MIN,
                end: keys::MAX,
                generation: 1,
            },
            version: self.version,
            restore: Some(RestoreState {
                position: RestorePosition::default(),
                range_bytes: self.range_bytes,
                last_id,
            }),
            ..RangeState::default()
        };
        [
            (
                FIRST_RANGE,
                vec![(Bytes::from_static(STATE), encode(&first))],
            ),
            (metadata::GROUP, restoring_metadata(backup, last_id + 1)),
        ]
    }
}

/// One attempt of a loader to send the rest of a backup. After it stops or fails, another begins.
#[derive(Debug)]
pub struct Load {
    offset: u64,
    /// `None` once no more blocks will be read.
    batcher: Option<Batcher>,
    batches: VecDeque<RestoreBatch>,
    /// Where the last batch that was sent ends.
    sent_until: Bytes,
}

/// What a [`Load`] needs next.
#[derive(Debug)]
pub enum LoadStep {
    /// Pass the backup's next block to [`Load::on_block`].
    Read,
    /// Send the request, and pass its response to [`Load::on_response`].
    Send(Request),
    /// Placement has not kept up. Ask again later.
    Wait,
    /// The attempt has ended.
    Stop,
}

/// The restore's state after a batch; `None` if the last range is complete.
fn state_after(response: Response) -> Result<Option<RestoreState>, Error> {
    match response.into_outcome()? {
        Outcome::Restoring(state) => Ok(Some(state)),
        Outcome::Done(()) => Ok(None),
        outcome => Err(Error::Unavailable(format!(
            "the last range sent the unexpected response {outcome:?}"
        ))),
    }
}

impl Load {
    /// Asks the last range for its position.
    pub fn first_request() -> Request {
        Op::Restore(RestoreBatch::default()).into()
    }

    /// Takes the response to [`Self::first_request`]. `None` means that all records are loaded, and
    /// that the metadata group must [record the end](crate::placement::finish_restore).
    pub fn resume(response: Response) -> Result<Option<Self>, Error> {
        Ok(state_after(response)?.map(|state| Self {
            offset: state.position.offset,
            batcher: Some(Batcher::new(&state)),
            batches: VecDeque::new(),
            sent_until: state.position.key,
        }))
    }

    /// The offset of the first block to read.
    pub fn offset(&self) -> u64 {
        if planted!(RestoreSkipsBlock) && self.offset > 0 {
            return self.offset + 1;
        }
        self.offset
    }

    /// `restore` is `None` once this member is not the loader.
    pub fn next_step(&mut self, restore: Option<&RestoreStatus>) -> LoadStep {
        let Some(restore) = restore else {
            return LoadStep::Stop;
        };
        if self.batches.is_empty() && self.batcher.is_some() {
            return LoadStep::Read;
        }
        if !self.batches.is_empty() && !restore.may_load {
            return LoadStep::Wait;
        }
        let Some(batch) = self.batches.pop_front() else {
            return LoadStep::Stop;
        };
        self.sent_until = batch.end.key.clone();
        LoadStep::Send(Op::Restore(batch).into())
    }

    /// Takes a block's offset and records, or `None` at the end of the backup.
    pub fn on_block(
        &mut self,
        block: Option<(u64, Vec<(Bytes, Bytes)>)>,
    ) -> Result<(), StateError> {
        let mut batcher = self.batcher.take().expect("a block was requested");
        if let Some((offset, records)) = block {
            self.batches.extend(batcher.push(offset, records)?);
            self.batcher = Some(batcher);
        } else {
            self.batches.push_back(batcher.finish());
        }
        Ok(())
    }

    /// Takes the response to a batch.
    pub fn on_response(&mut self, response: Response) -> Result<(), Error> {
        // A deposed loader's batch may have moved the position elsewhere.
        if state_after(response)?.is_none_or(|it| it.position.key != self.sent_until) {
            self.batcher = None;
            self.batches.clear();
        }
        Ok(())
    }
}

/// Divides the rest of a backup into batches.
#[derive(Debug)]
pub struct Batcher {
    max_bytes: u64,
    start: Bytes,
    entries: Vec<Entry>,
    bytes: u64,
}

impl Batcher {
    /// Continues a restore. The first block to push is the one at its position's offset.
    pub fn new(restore: &RestoreState) -> Self {
        Self {
            max_bytes: MAX_BATCH_BYTES.min(restore.range_bytes.div_ceil(2)),
            start: restore.position.key.clone(),
            entries: Vec::new(),
            bytes: 0,
        }
    }

    /// Adds the records of the block at `offset`, and returns the batches that are full.
    pub fn push(
        &mut self,
        offset: u64,
        records: Vec<(Bytes, Bytes)>,
    ) -> Result<Vec<RestoreBatch>, StateError> {
        let mut batches = Vec::new();
        for (key, value) in records {
            if key < self.start {
                continue;
            }
            if self.bytes >= self.max_bytes {
                let key = key.clone();
                batches.push(self.take(RestorePosition { key, offset }));
            }
            self.bytes += (key.len() + value.len()) as u64;
            let record = decode(value)?;
            self.entries.push(Entry { key, record });
        }
        Ok(batches)
    }

    /// The batch that completes the restore.
    pub fn finish(mut self) -> RestoreBatch {
        self.take(RestorePosition {
            key: keys::MAX,
            offset: 0,
        })
    }

    fn take(&mut self, end: RestorePosition) -> RestoreBatch {
        self.bytes = 0;
        RestoreBatch {
            start: std::mem::replace(&mut self.start, end.key.clone()),
            entries: std::mem::take(&mut self.entries),
            end,
        }
    }
}
