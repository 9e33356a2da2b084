//! The Raft state machine of a range.

use bytes::Bytes;
use quorate_multi_raft_core::{
    FIRST_LEVEL, GroupId, MIN_INDEX_JUMP, StateMachine, Txn, undecodable,
};
use quorate_store::StateError;

use super::layout::{Result, STATE, decode, encode};
use super::limits::Limits;
use super::request::{Command, Op, Prepare, Request};
use super::response::{Outcome, Response, Responses};
use super::state::{BackupPosition, Descriptor, RangeState};
use super::writer::RangeWriter;
use crate::planted::planted;
use crate::{keys, level};

/// Applies [`Command`]s.
#[derive(Clone, Copy, Debug, Default)]
pub struct RangeMachine;

/// The rows of an empty range that covers the whole keyspace.
pub fn first_range(id: GroupId) -> Vec<(Bytes, Bytes)> {
    let descriptor = Descriptor {
        id,
        start: keys::MIN,
        end: keys::MAX,
        generation: 1,
    };
    let state = RangeState {
        descriptor,
        ..RangeState::default()
    };
    vec![(Bytes::from_static(STATE), encode(&state))]
}

impl RangeMachine {
    /// Applies a command under the limits that `limits` chooses for the range's state before it.
    pub fn apply_with_limits(
        txn: &mut Txn<'_, '_>,
        command: Bytes,
        limits: impl FnOnce(&RangeState) -> Limits,
    ) -> Result<Bytes> {
        let Command { now_ms, requests } = decode_command(command)?;
        let missing = || StateError::Corrupt(format!("range {} has no descriptor", txn.group()));
        let state: RangeState = decode(txn.get(STATE)?.ok_or_else(missing)?)?;
        let mut writer = RangeWriter {
            txn,
            limits: limits(&state),
            state,
            now_ms,
        };
        let responses = requests
            .into_iter()
            .map(|request| writer.apply(request))
            .collect::<Result<_>>()?;
        writer.txn.put(STATE, encode(&writer.state));
        Ok(encode(&Responses { responses }))
    }
}

impl StateMachine for RangeMachine {
    fn apply(&self, txn: &mut Txn<'_, '_>, _index: u64, command: Bytes) -> Result<Bytes> {
        Self::apply_with_limits(txn, command, |_| Limits::DEFAULT)
    }

    fn required_level(&self, command: &Bytes) -> Result<u32> {
        let requests = decode_command(command.clone())?.requests;
        Ok(if requests.iter().any(has_fence) {
            level::FENCES
        } else {
            FIRST_LEVEL
        })
    }

    fn min_level(&self) -> u32 {
        level::MIN
    }

    /// The largest request stands for the command.
    fn operation(&self, command: &Bytes) -> &'static str {
        let requests =
            decode_command(command.clone()).map_or_else(|_| Vec::new(), |it| it.requests);
        let largest = requests
            .iter()
            .max_by_key(|it| prost::Message::encoded_len(*it));
        match largest.and_then(|it| it.op.as_ref()) {
            None => "metadata update",
            Some(Op::Get(_)) => "Get",
            Some(Op::Scan(_)) => "Scan",
            Some(Op::Write(_)) => "Write",
            Some(Op::Unlatch(_)) => "Unlatch",
            Some(Op::Prepare(_)) => "Prepare",
            Some(Op::Decide(_)) => "Decide",
            Some(Op::Resolve(_)) => "Resolve",
            Some(Op::Forget(_)) => "Forget",
            Some(Op::Status(_)) => "Status",
            Some(Op::Fold(_)) => "Fold",
            Some(Op::Expire(_)) => "Expire",
            Some(Op::Purge(_)) => "Purge",
            Some(Op::Split(_)) => "Split",
            Some(Op::Freeze(_)) => "Freeze",
            Some(Op::Merge(_)) => "Merge",
            Some(Op::BeginBackup(_)) => "BeginBackup",
            Some(Op::Export(_)) => "Export",
            Some(Op::EndBackup(_)) => "EndBackup",
            Some(Op::Seal(_)) => "Seal",
            Some(Op::Latch(_)) => "Latch",
            Some(Op::Restore(_)) => "Restore",
            Some(Op::Measure(_)) => "Measure",
            Some(Op::Fence(_)) => "Fence",
        }
    }

    fn needs_space(&self, command: &Bytes) -> bool {
        decode_command(command.clone()).is_ok_and(|it| it.requests.iter().any(Request::needs_space))
    }

    /// [`crate::restore`] imports no records.
    fn restore_value(&self, _: &[u8], value: Bytes, _: u64) -> Result<Bytes> {
        Ok(value)
    }

    /// The version of a lost write must never match a condition on another value.
    fn finish_rebuild(&self, txn: &mut Txn<'_, '_>, _: u64) -> Result<()> {
        if let Some(stored) = txn.get(STATE)? {
            let mut state: RangeState = decode(stored)?;
            state.version += MIN_INDEX_JUMP;
            txn.put(STATE, encode(&state));
        }
        Ok(())
    }

    fn finish_restore(&self, _: &mut Txn<'_, '_>, _: u64) -> Result<()> {
        Ok(())
    }
}

fn has_fence(request: &Request) -> bool {
    match &request.op {
        Some(Op::Write(batch) | Op::Prepare(Prepare { batch, .. })) => {
            batch.operations.iter().any(|op| op.fence > 0)
        }
        Some(Op::Merge(merge)) => merge.state.fence > 0,
        op => matches!(op, Some(Op::Fence(_))),
    }
}

fn decode_command(bytes: Bytes) -> Result<Command> {
    let command: Command = decode(bytes)?;
    if !command.requests.iter().all(Request::is_write) {
        return Err(undecodable("a range's command", "a request is not a write"));
    }
    Ok(command)
}

impl RangeWriter<'_, '_, '_> {
    fn apply(&mut self, request: Request) -> Result<Response> {
        if let Some(outcome) = self.state.redirect(&request) {
            return Ok(outcome.into());
        }
        let id = request.id.filter(|_| request.needs_id());
        let op = request.op.expect("the request is a write");
        match id {
            Some(_) if planted!(RetryAppliedTwice) => self.run(op).map(Response::from),
            Some(id) => self.once(id, |writer| writer.run(op)),
            None => self.run(op).map(Response::from),
        }
    }

    fn run(&mut self, op: Op) -> Result<Outcome> {
        match op {
            Op::Write(batch) => self.write(batch),
            Op::Prepare(prepare) => self.prepare(prepare),
            Op::Decide(decide) => self.decide(decide).map(Outcome::Decided),
            Op::Resolve(it) => self
                .resolve(&it.transaction, it.commit, &it.keys)
                .map(Outcome::Count),
            Op::Forget(transaction) => self.forget(&transaction).map(Outcome::Done),
            Op::Fold(fold) => self.fold(fold.entries),
            Op::Expire(_) => self.expire().map(Outcome::Done),
            Op::Purge(purge) if purge.descriptor != self.state.descriptor => {
                Ok(Outcome::Rejected(()))
            }
            Op::Purge(purge) => self.purge(purge.before_ms).map(Outcome::Done),
            Op::Split(split) => self.split(split),
            Op::Freeze(descriptor) => self.freeze(&descriptor),
            Op::Seal(descriptor) => self.seal(&descriptor),
            Op::Merge(merge) => self.merge(*merge),
            Op::BeginBackup(at) => {
                // Every backup starts at the first range, which therefore has the highest epoch.
                let epoch = if at.epoch == 0 {
                    self.state.backup_epoch + 1
                } else {
                    at.epoch
                };
                self.begin_backup(epoch).map(|()| self.backup_position())
            }
            Op::EndBackup(at) => self.end_backup(at.epoch).map(|()| self.backup_position()),
            Op::Restore(batch) => self.restore(batch),
            Op::Fence(_) => {
                self.state.fence += 1;
                Ok(Outcome::Fenced(self.state.descriptor.end.clone()))
            }
            Op::Get(_)
            | Op::Scan(_)
            | Op::Latch(_)
            | Op::Unlatch(_)
            | Op::Status(_)
            | Op::Export(_)
            | Op::Measure(_) => {
                unreachable!("the request is a write")
            }
        }
    }

    fn backup_position(&self) -> Outcome {
        Outcome::Backup(BackupPosition {
            key: self.state.descriptor.end.clone(),
            epoch: self.state.backup_epoch,
        })
    }
}
