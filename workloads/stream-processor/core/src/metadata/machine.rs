//! The Raft state machine. Each command is a compare-and-swap on the metadata's version, so a
//! deposed coordinator changes nothing.

use bytes::Bytes;
use prost::Message;
use quorate_multi_raft_core::metadata::{self, Get};
use quorate_multi_raft_core::{StateMachine, Txn, undecodable};
use quorate_store::StateError;

use super::{Assignment, Checkpoint, Lowering, MIN_FEATURE_LEVEL, Merge, Metadata, Segment};

pub(crate) const STATE_KEY: &[u8] = b"metadata";

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Command {
    /// The version that the change applies to.
    #[prost(uint64, tag = "1")]
    pub version: u64,
    #[prost(oneof = "Change", tags = "2, 3, 4, 5, 6, 7, 8")]
    pub change: Option<Change>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum Change {
    /// Stores an edited job.
    #[prost(message, tag = "2")]
    Replace(Box<Metadata>),
    /// Starts an attempt from the last checkpoint.
    #[prost(message, tag = "3")]
    Restart(Assignment),
    /// Starts a checkpoint.
    #[prost(message, tag = "4")]
    Begin(Assignment),
    #[prost(message, tag = "5")]
    Complete(Completion),
    #[prost(message, tag = "6")]
    AddBase(Segment),
    #[prost(message, tag = "7")]
    LowerWatermark(Lowering),
    #[prost(message, tag = "8")]
    MergeDeltas(Merge),
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Completion {
    #[prost(message, required, tag = "1")]
    pub checkpoint: Checkpoint,
    #[prost(message, repeated, tag = "2")]
    pub deltas: Vec<Segment>,
    /// The lowest epoch of the bases that are being written.
    #[prost(uint64, tag = "3")]
    pub min_epoch: u64,
}

fn decode(command: &[u8]) -> Result<(u64, Change), StateError> {
    let command = Command::decode(command).map_err(|error| undecodable("a command", error))?;
    let change = command
        .change
        .ok_or_else(|| undecodable("a command", "its type is unknown"))?;
    Ok((command.version, change))
}

impl Metadata {
    /// Applies an encoded command, unless it is for another version.
    pub fn apply(&mut self, command: &[u8]) -> Result<(), StateError> {
        let (version, change) = decode(command)?;
        if version != self.version {
            return Ok(());
        }
        match change {
            Change::Replace(metadata) => *self = *metadata,
            Change::Restart(assignment) => {
                self.attempt += 1;
                self.assignment = assignment;
                self.barrier = None;
            }
            Change::Begin(next) => self.barrier = Some(next),
            Change::Complete(completion) => {
                let next = self.barrier.take();
                self.assignment =
                    next.ok_or_else(|| undecodable("a checkpoint", "it has no barrier"))?;
                self.checkpoint = completion.checkpoint;
                self.segments.extend(completion.deltas);
                self.min_epoch = self.min_epoch.max(completion.min_epoch);
            }
            Change::AddBase(base) => self.add_base(base),
            Change::MergeDeltas(merge) => self.add_merge(merge),
            Change::LowerWatermark(lowering) => self.lowering = Some(lowering),
        }
        self.version = version + 1;
        Ok(())
    }
}

/// Stores the [`Metadata`]. Responses are empty: the proposer reads the state instead.
#[derive(Clone, Copy, Debug, Default)]
pub struct Machine;

impl StateMachine for Machine {
    fn apply(&self, txn: &mut Txn<'_, '_>, _: u64, command: Bytes) -> Result<Bytes, StateError> {
        let mut metadata = <Self as metadata::Machine>::read(&|key| txn.get(key))?;
        metadata.apply(&command)?;
        txn.put(STATE_KEY, metadata.encode_to_vec().into());
        Ok(Bytes::new())
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        decode(command).map(|_| 0)
    }

    fn min_level(&self) -> u32 {
        MIN_FEATURE_LEVEL
    }

    /// Only a completed checkpoint ends transactions, and lets older files be deleted.
    fn needs_space(&self, _: &Bytes) -> bool {
        false
    }

    fn restore_value(&self, _: &[u8], value: Bytes, _: u64) -> Result<Bytes, StateError> {
        Ok(value)
    }

    /// A worker ignores metadata that is older than its own.
    fn finish_rebuild(&self, txn: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
        let mut metadata = <Self as metadata::Machine>::read(&|key| txn.get(key))?;
        // Version 0 means that the job has yet to be created.
        if metadata.version > 0 {
            metadata.version += quorate_multi_raft_core::MIN_INDEX_JUMP;
            txn.put(STATE_KEY, metadata.encode_to_vec().into());
        }
        Ok(())
    }

    fn finish_restore(&self, _: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
        Ok(())
    }
}

impl metadata::Machine for Machine {
    type State = Metadata;

    fn read(get: Get<'_>) -> Result<Metadata, StateError> {
        let Some(stored) = get(STATE_KEY)? else {
            return Ok(Metadata::default());
        };
        Metadata::parse(&stored).map_err(|error| undecodable("the metadata", error))
    }
}
