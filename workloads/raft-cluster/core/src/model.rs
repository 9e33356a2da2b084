//! Test support: an in-memory reference model of RaftCluster's key-value state machine, and proptest strategies.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;
use quorate_etcd_proto::EtcdError;
use quorate_multi_raft_core::machine_prefix;
use quorate_store::{Batch, BatchWrite, MapStore, StateError, StateStore};

use crate::store::EntryContext;
use crate::table::{Rows, Table, Visit};
use crate::view::View;
use crate::{
    Applied, Change, Command, CommandResponse, Condition, Expect, Failed, Limits, MVCC_LEVEL, Op,
    OpResponse, Operation, OperationResult, Output, Proposal, Record, Verdict,
};

const SMALL_LIMITS: Limits = Limits {
    max_purge_rows: 6,
    min_range_delete_rows: 3,
    max_tick_leases: 4,
    max_page_rows: 5,
    max_page_bytes: 600,
    max_delete_cost: 4 << 10,
    max_delete_bytes: 8 << 10,
    max_full_disk_undo_bytes: 1000,
    index_page_keys: 2,
    ..Limits::DEFAULT
};

/// The reference model.
#[derive(Default)]
pub(crate) struct Model {
    pub(crate) revision: u64,
    pub(crate) records: BTreeMap<Bytes, Record>,
}

impl Model {
    pub(crate) fn apply(&mut self, command: &Command) -> CommandResponse {
        if let Err(invalid) = command.check() {
            return CommandResponse::new(self.revision, Verdict::Rejected(invalid.to_string()));
        }
        let found = |key: &Bytes| {
            self.records
                .get(key)
                .map_or(0, |record| record.mod_revision)
        };
        for (at, Condition { key, expect }) in command.conditions.iter().enumerate() {
            let holds = match expect {
                Expect::Missing => found(key) == 0,
                Expect::Exists => found(key) != 0,
                Expect::Revision(revision) => found(key) == *revision && *revision != 0,
            };
            if !holds {
                return CommandResponse::new(
                    self.revision,
                    Verdict::Failed(Failed {
                        condition: at as u32,
                        found: found(key),
                    }),
                );
            }
        }
        let results: Vec<_> = command
            .operations
            .iter()
            .map(|operation| OperationResult {
                previous: found(operation.key()),
            })
            .collect();
        let puts = command
            .operations
            .iter()
            .any(|operation| matches!(operation, Operation::Put { .. }));
        if puts || results.iter().any(|result| result.previous > 0) {
            self.revision += 1;
        }
        for operation in command.operations.clone() {
            match operation {
                Operation::Delete { key } => drop(self.records.remove(&key)),
                Operation::Put { key, value, .. } => {
                    let new = Record {
                        create_revision: self.revision,
                        ..Record::default()
                    };
                    let record = self.records.entry(key).or_insert(new);
                    record.mod_revision = self.revision;
                    record.version += 1;
                    record.value = value;
                }
            }
        }
        CommandResponse::new(self.revision, Verdict::Applied(Applied { results }))
    }
}

/// The stored state of group 1, in a map.
pub(crate) struct Stored {
    pub store: MapStore,
    /// The last entry. Tests set its level, term and clock.
    pub entry: EntryContext,
    /// All changes that apply has returned.
    pub changes: Vec<Change>,
}

impl Default for Stored {
    fn default() -> Self {
        let entry = EntryContext {
            level: MVCC_LEVEL,
            term: 1,
            ..EntryContext::default()
        };
        Self {
            store: MapStore::default(),
            entry,
            changes: Vec::new(),
        }
    }
}

impl Stored {
    pub(crate) fn reader(&self) -> View<'_> {
        View::new(&self.store, 1).with_limits(&SMALL_LIMITS)
    }

    pub(crate) fn view<T>(&self, read: impl FnOnce(&View<'_>) -> Result<T, StateError>) -> T {
        read(&self.reader()).unwrap()
    }

    pub(crate) fn apply(&mut self, command: Bytes) -> Result<Bytes, StateError> {
        self.entry.index += 1;
        let entry = self.entry;
        let (response, changes) = crate::machine::apply(self, entry, command)?;
        self.changes.extend(changes);
        Ok(response)
    }

    pub(crate) fn run(&mut self, proposal: impl Into<Proposal>) -> Result<Output, EtcdError> {
        let response = self.apply(proposal.into().to_bytes()).unwrap();
        OpResponse::from_bytes(response).unwrap().into_result()
    }

    /// Lets time pass, and applies a tick.
    pub(crate) fn tick(&mut self, after_ms: u64) {
        self.entry.clock_ms += after_ms;
        self.run(Op::Tick(Default::default())).unwrap();
    }

    fn write(&self, write: BatchWrite) {
        self.store
            .write(Batch {
                writes: vec![write],
            })
            .unwrap();
    }

    fn at(key: &[u8]) -> Bytes {
        [&machine_prefix(1)[..], key].concat().into()
    }
}

/// Applies a `/kv` command.
pub(crate) fn apply(stored: &mut Stored, command: Bytes) -> Result<CommandResponse, StateError> {
    Ok(prost::Message::decode(stored.apply(command)?).unwrap())
}

impl Rows for Stored {
    fn limits(&self) -> &Limits {
        &SMALL_LIMITS
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        self.reader().row(key)
    }

    fn scan(&self, start: &[u8], end: &[u8], visit: Visit<'_>) -> Result<(), StateError> {
        Rows::scan(&self.reader(), start, end, visit)
    }
}

impl Table for Stored {
    fn put(&mut self, key: &[u8], value: Bytes) {
        self.write(BatchWrite::Put(Self::at(key), value));
    }

    fn delete(&mut self, key: &[u8]) {
        self.write(BatchWrite::Delete(Self::at(key)));
    }

    fn delete_range(&mut self, start: &[u8], end: &[u8]) {
        self.write(BatchWrite::DeleteRange(Self::at(start), Self::at(end)));
    }
}

/// Keys from a small alphabet, so that they collide.
pub(crate) fn key() -> impl Strategy<Value = Bytes> {
    prop::collection::vec(prop::sample::select(vec![0u8, b'a', 255]), 0..3).prop_map(Bytes::from)
}

/// Commands, a few of them invalid.
pub(crate) fn command() -> impl Strategy<Value = Command> {
    let expect = prop_oneof![
        Just(Expect::Missing),
        Just(Expect::Exists),
        (0u64..20).prop_map(Expect::Revision)
    ];
    let condition = (key(), expect).prop_map(|(key, expect)| Condition { key, expect });
    let value = prop::collection::vec(any::<u8>(), 0..4).prop_map(Bytes::from);
    let operation = prop_oneof![
        3 => (key(), value).prop_map(|(key, value)| Operation::Put { key, value, ttl: None }),
        1 => key().prop_map(|key| Operation::Delete { key }),
    ];
    (
        prop::collection::vec(condition, 0..2),
        prop::collection::vec(operation, 0..4),
    )
        .prop_map(|(conditions, operations)| Command {
            conditions,
            operations,
            single: false,
        })
}
