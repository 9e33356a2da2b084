//! RaftCluster's Raft state machine: decodes committed commands and dispatches them.

use bytes::{Buf, Bytes};
use prost::Message;
use quorate_etcd_proto::{AlarmResponse, Empty, EtcdError, LeaseGrantResponse};
use quorate_multi_raft_core::{StateMachine, Txn, undecodable};
use quorate_store::StateError;

use crate::alarm::{self, Alarms};
use crate::change::Change;
use crate::command::{Command, InvalidCommand};
use crate::error::KvError;
use crate::header::{Header, MVCC_LEVEL};
use crate::layout::{HASH_CHECK, IMPORT, RECORDS};
use crate::lessor::Lessor;
use crate::limits::Limits;
use crate::proposal::{LeaseTtls, Op, OpResponse, Output, Proposal};
use crate::record::Record;
use crate::response::{CommandResponse, Verdict};
use crate::staged::{Staged, commit};
use crate::store::{EntryContext, Store};
use crate::table::{Table, TxnTable};
use crate::{auth, batch, compaction, expiry, hash_check, history, import, lease, txn};

/// The most that a write returns. The response must fit into one peer message.
pub const MAX_RESPONSE_BYTES: usize = 16 << 20;

/// The state machine of a RaftCluster.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyValue;

impl StateMachine for KeyValue {
    fn apply(
        &self,
        txn: &mut Txn<'_, '_>,
        index: u64,
        command: Bytes,
    ) -> Result<Bytes, StateError> {
        Ok(self.apply_with_changes(txn, index, command)?.0)
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        Ok(match decode(command.clone())? {
            _ if command.starts_with(auth::MARK) => MVCC_LEVEL,
            Decoded::Batch(command) => command.required_level(),
            // Every version rejects these in the same way.
            Decoded::Invalid(_) => 0,
            Decoded::Proposal(_) => MVCC_LEVEL,
        })
    }

    fn min_level(&self) -> u32 {
        MVCC_LEVEL
    }

    fn needs_space(&self, command: &Bytes) -> bool {
        match decode(command.clone()) {
            Ok(Decoded::Batch(command)) => command.needs_space(),
            Ok(Decoded::Proposal(proposal)) => proposal.op.is_none_or(|op| op.needs_space()),
            Ok(Decoded::Invalid(_)) | Err(_) => true,
        }
    }

    fn operation(&self, command: &Bytes) -> &'static str {
        match decode(command.clone()) {
            Ok(Decoded::Proposal(Proposal { op: Some(op) })) => op.name(),
            _ => "HTTP write",
        }
    }

    /// Every key counts as changed by the restore, so that no earlier entity tag matches.
    fn restore_value(&self, key: &[u8], value: Bytes, index: u64) -> Result<Bytes, StateError> {
        match key.first() {
            Some(&RECORDS) => Ok(Record {
                mod_revision: index,
                ..Record::from_bytes(value)?
            }
            .to_bytes()),
            _ => Ok(value),
        }
    }

    fn finish_restore(&self, txn: &mut Txn<'_, '_>, index: u64) -> Result<(), StateError> {
        let entry = context(txn, index);
        let limits = &Limits::DEFAULT;
        finish_restore(&mut TxnTable { txn, limits }, entry)
    }
}

impl KeyValue {
    /// Like [`StateMachine::apply`], and returns the changes too. They may span several revisions.
    pub fn apply_with_changes(
        self,
        txn: &mut Txn<'_, '_>,
        index: u64,
        command: Bytes,
    ) -> Result<(Bytes, Vec<Change>), StateError> {
        self.apply_with_limits(txn, index, command, &Limits::DEFAULT)
    }

    /// Like [`Self::apply_with_changes`]. All members of a group must use the same limits.
    pub fn apply_with_limits(
        self,
        txn: &mut Txn<'_, '_>,
        index: u64,
        command: Bytes,
        limits: &Limits,
    ) -> Result<(Bytes, Vec<Change>), StateError> {
        let entry = context(txn, index);
        apply(&mut TxnTable { txn, limits }, entry, command)
    }
}

enum Decoded {
    Batch(Command),
    Invalid(InvalidCommand),
    Proposal(Proposal),
}

fn decode(mut command: Bytes) -> Result<Decoded, StateError> {
    if command.starts_with(auth::MARK) {
        command.advance(auth::MARK.len());
    }
    if !Command::is_encoded_in(&command) {
        return Proposal::from_bytes(command).map(Decoded::Proposal);
    }
    match Command::decode(command) {
        Ok(command) => Ok(Decoded::Batch(command)),
        // A newer member applies this command, so skipping it would diverge.
        Err(InvalidCommand::Undecodable(why)) => Err(undecodable("a command", why)),
        Err(invalid) => Ok(Decoded::Invalid(invalid)),
    }
}

fn context(txn: &Txn<'_, '_>, index: u64) -> EntryContext {
    EntryContext {
        index,
        term: txn.term(),
        clock_ms: txn.clock_ms(),
        level: txn.level(),
    }
}

pub(crate) fn apply(
    table: &mut dyn Table,
    entry: EntryContext,
    command: Bytes,
) -> Result<(Bytes, Vec<Change>), StateError> {
    let header = Header::read(table)?;
    let mut store = Store {
        table,
        entry,
        header,
        changes: Vec::new(),
    };
    let is_anonymous = header.is_auth_enabled && !command.starts_with(auth::MARK);
    let response = match decode(command)? {
        Decoded::Batch(_) if is_anonymous => CommandResponse::new(
            header.revision,
            Verdict::Refused(EtcdError::UserEmpty as u32),
        )
        .to_bytes(),
        Decoded::Proposal(Proposal { op: Some(op) }) if is_anonymous && !op.is_internal() => {
            OpResponse::new(header.revision, Err(EtcdError::UserEmpty))
                .encode_to_vec()
                .into()
        }
        Decoded::Batch(command) => {
            let result = split(batch::apply(&mut store, command))?;
            let verdict = result.unwrap_or_else(|error| Verdict::Refused(error as u32));
            CommandResponse::new(store.header.revision, verdict).to_bytes()
        }
        Decoded::Invalid(why) => {
            CommandResponse::new(header.revision, Verdict::Rejected(why.to_string())).to_bytes()
        }
        Decoded::Proposal(proposal) => {
            let result = split(execute(&mut store, proposal))?;
            assert!(
                result.is_ok() || store.header == header,
                "a refused command changes nothing"
            );
            OpResponse::new(store.header.revision, result)
                .encode_to_vec()
                .into()
        }
    };
    if store.header != header {
        store.header.write(store.table, entry.level);
    }
    Ok((response, store.changes))
}

/// Separates a refusal, which the client gets, from a failure, which stops the member.
fn split<T>(result: Result<T, KvError>) -> Result<Result<T, EtcdError>, StateError> {
    match result {
        Ok(value) => Ok(Ok(value)),
        Err(KvError::Etcd(error)) => Ok(Err(error)),
        Err(KvError::State(error)) => Err(error),
    }
}

fn execute(store: &mut Store<'_>, proposal: Proposal) -> Result<Output, KvError> {
    let op = proposal.op.expect("a decoded proposal has an operation");
    if let Op::Put(_)
    | Op::DeleteRange(_)
    | Op::Txn(_)
    | Op::Compact(_)
    | Op::LeaseGrant(_)
    | Op::LeaseRevoke(_) = op
    {
        store.header.check_writable(op.needs_space())?;
    }
    match op {
        Op::Put(request) => return write(store, &request, txn::put).map(Output::Put),
        Op::DeleteRange(request) => {
            return write(store, &request, txn::delete_range).map(Output::DeleteRange);
        }
        Op::Txn(request) => return write(store, &request, txn::txn).map(Output::Txn),
        Op::LeaseGrant(request) => {
            let ttl = request.ttl.max(1);
            let id = lease::grant(store, request.id, ttl.cast_unsigned(), false)?;
            return Ok(Output::LeaseGrant(LeaseGrantResponse {
                header: None,
                id,
                ttl,
            }));
        }
        Op::LeaseRenew(leases) => {
            let ttls = lease::renew(store, &leases.ids)?;
            return Ok(Output::LeaseRenew(LeaseTtls { ttls }));
        }
        Op::Alarm(request) => {
            let alarms = alarm::apply(store, &request)?;
            return Ok(Output::Alarm(AlarmResponse {
                header: None,
                alarms,
            }));
        }
        Op::LeaseRevoke(id) => expiry::revoke(store, id)?,
        Op::Compact(revision) => compaction::compact(store, revision)?,
        Op::Initialize(_) => {
            store.header.revision = store.header.revision.max(1);
            store.header.is_initialized = true;
        }
        Op::Auth(command) => auth::apply(store, command)?,
        Op::Import(step) => import::apply(store, step)?,
        Op::Tick(_) | Op::StartHashCheck(_) if store.header.is_importing => {}
        Op::Tick(tick) => {
            compaction::advance(&mut store.header, tick.compact_to);
            compaction::purge(store, tick.target_bytes.unwrap_or(u64::MAX))?;
            expiry::tick(store)?;
        }
        Op::ReportDisk(disk) => Alarms::update(store, |alarms| {
            alarm::set(&mut alarms.full_disks, disk.member, disk.is_full)
        })?,
        Op::StartHashCheck(voters) => hash_check::start(store, voters.ids)?,
        Op::ReportHash(report) => hash_check::record(store, report)?,
    }
    Ok(Output::Done(Empty {}))
}

/// Stages a request, and commits its changes if it succeeds.
fn write<Request, Response>(
    store: &mut Store<'_>,
    request: &Request,
    stage: fn(&mut Staged<'_>, &Request, &mut usize) -> Result<Response, KvError>,
) -> Result<Response, KvError> {
    let (mut staged, mut budget) = (Staged::for_command(store), MAX_RESPONSE_BYTES);
    let response = stage(&mut staged, request, &mut budget)?;
    let changes = staged.changes;
    commit(store, changes)?;
    Ok(response)
}

/// Keeps the keys and leases, and drops what describes the old group's past.
pub(crate) fn finish_restore(table: &mut dyn Table, entry: EntryContext) -> Result<(), StateError> {
    let header = Header::read(table)?;
    let store = &mut Store {
        table,
        entry,
        header,
        changes: Vec::new(),
    };
    history::reset(store, entry.index.max(header.revision + 1));
    if entry.level >= MVCC_LEVEL {
        store.table.delete(HASH_CHECK);
        store.table.delete(IMPORT);
        Alarms::update(store, |alarms| *alarms = Alarms::default())?;
        Lessor::resume(store)?;
    }
    store.header.write(store.table, entry.level);
    Ok(())
}
