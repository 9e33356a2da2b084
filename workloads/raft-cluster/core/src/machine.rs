//! RaftCluster's Raft state machine: applies committed commands to the key-value state.

use bytes::{Buf, Bytes};
use quorate_multi_raft_core::{StateMachine, Txn, undecodable};
use quorate_store::StateError;

use crate::command::{Command, InvalidCommand, Operation};
use crate::feed::{Change, ChangeFeed};
use crate::layout::{RECORDS, REVISION, decode_revision, record_key};
use crate::record::Record;
use crate::response::{Applied, CommandResponse, Failed, OperationResult, Verdict};

/// The state machine of a RaftCluster.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyValue;

impl StateMachine for KeyValue {
    fn apply(
        &self,
        txn: &mut Txn<'_, '_>,
        _index: u64,
        command: Bytes,
    ) -> Result<Bytes, StateError> {
        Ok(apply(txn, command)?.to_bytes())
    }

    fn required_level(&self, command: &Bytes) -> Result<u32, StateError> {
        match Command::decode(command.clone()) {
            Ok(command) => Ok(command.required_level()),
            Err(InvalidCommand::Undecodable(why)) => Err(undecodable("a command", why)),
            // Every version rejects these in the same way.
            Err(InvalidCommand::Empty | InvalidCommand::DuplicateKey(_)) => Ok(0),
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
        txn.put(REVISION, Bytes::copy_from_slice(&index.to_be_bytes()));
        Ok(())
    }
}

impl KeyValue {
    /// Like [`StateMachine::apply`], and publishes the changes.
    pub fn apply_and_publish(
        self,
        txn: &mut Txn<'_, '_>,
        command: Bytes,
        feed: &ChangeFeed,
    ) -> Result<Bytes, StateError> {
        let (response, changes) = apply_with_changes(txn, command)?;
        if !changes.is_empty() {
            feed.publish(response.revision, changes);
        }
        Ok(response.to_bytes())
    }
}

/// The storage operations that applying a command needs.
pub(crate) trait Table {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError>;
    fn put(&mut self, key: &[u8], value: Bytes);
    fn delete(&mut self, key: &[u8]);
}

impl Table for Txn<'_, '_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        Txn::get(self, key)
    }

    fn put(&mut self, key: &[u8], value: Bytes) {
        Txn::put(self, key, value);
    }

    fn delete(&mut self, key: &[u8]) {
        Txn::delete(self, key);
    }
}

pub(crate) fn apply(txn: &mut impl Table, command: Bytes) -> Result<CommandResponse, StateError> {
    Ok(apply_with_changes(txn, command)?.0)
}

fn apply_with_changes(
    txn: &mut impl Table,
    command: Bytes,
) -> Result<(CommandResponse, Vec<Change>), StateError> {
    let mut revision = decode_revision(txn.get(REVISION)?.as_deref())?;
    let unchanged = |verdict| Ok((CommandResponse::new(revision, verdict), Vec::new()));
    let command = match Command::decode(command) {
        Ok(command) => command,
        // A newer member applies this command, so skipping it would diverge.
        Err(InvalidCommand::Undecodable(why)) => return Err(undecodable("a command", why)),
        Err(invalid) => return unchanged(Verdict::Rejected(invalid.to_string())),
    };
    if let Some(failed) = first_failed(txn, &command)? {
        return unchanged(Verdict::Failed(failed));
    }
    let mut changes = Vec::with_capacity(command.operations.len());
    let mut results = Vec::with_capacity(command.operations.len());
    for operation in command.operations {
        let previous = find(txn, operation.key())?;
        changes.extend(write(txn, operation, previous.as_ref(), revision + 1));
        results.push(OperationResult {
            previous: previous.map_or(0, |record| record.mod_revision),
        });
    }
    if !changes.is_empty() {
        revision += 1;
        txn.put(REVISION, Bytes::copy_from_slice(&revision.to_be_bytes()));
    }
    Ok((
        CommandResponse::new(revision, Verdict::Applied(Applied { results })),
        changes,
    ))
}

/// Finds the first failing condition. All are evaluated before any write.
fn first_failed(txn: &impl Table, command: &Command) -> Result<Option<Failed>, StateError> {
    for (at, condition) in (0..).zip(&command.conditions) {
        let found = find(txn, &condition.key)?.map(|record| record.mod_revision);
        if !condition.expect.holds(found) {
            return Ok(Some(Failed {
                condition: at,
                found: found.unwrap_or(0),
            }));
        }
    }
    Ok(None)
}

fn find(txn: &impl Table, key: &[u8]) -> Result<Option<Record>, StateError> {
    txn.get(&record_key(key))?
        .map(Record::from_bytes)
        .transpose()
}

/// Applies an operation. Returns its change, if it made one.
fn write(
    txn: &mut impl Table,
    operation: Operation,
    previous: Option<&Record>,
    revision: u64,
) -> Option<Change> {
    let mut key = record_key(operation.key());
    let stored = match operation {
        Operation::Put { value, .. } => {
            let stored = Record::written(previous, revision, value).to_bytes();
            txn.put(&key, stored.clone());
            Some(stored)
        }
        Operation::Delete { .. } => {
            previous?;
            txn.delete(&key);
            None
        }
    };
    // The command's own key would keep the whole peer message in memory.
    key.advance(size_of_val(&RECORDS));
    Some(Change {
        revision,
        key,
        stored,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_multi_raft_core::conformance::assert_stops_at_command;

    use super::*;
    use crate::command::{Condition, Expect};
    use crate::model::{Model, Stored, command};
    use crate::view::PageQuery;

    fn put(key: &'static str, value: &'static str) -> Operation {
        Operation::Put {
            key: key.into(),
            value: value.into(),
        }
    }

    fn delete(key: &'static str) -> Operation {
        Operation::Delete { key: key.into() }
    }

    fn when(key: &'static str, expect: Expect) -> Condition {
        Condition {
            key: key.into(),
            expect,
        }
    }

    fn run(
        stored: &mut Stored,
        conditions: Vec<Condition>,
        operations: Vec<Operation>,
    ) -> (u64, Verdict) {
        let response = apply(
            stored,
            Command {
                conditions,
                operations,
                single: false,
            }
            .encode(),
        )
        .unwrap();
        (response.revision, response.verdict.unwrap())
    }

    fn applied(previous: &[u64]) -> Verdict {
        Verdict::Applied(Applied {
            results: previous
                .iter()
                .map(|previous| OperationResult {
                    previous: *previous,
                })
                .collect(),
        })
    }

    #[test]
    fn each_change_takes_one_revision() {
        let stored = &mut Stored::default();
        assert_eq!(run(stored, vec![], vec![put("a", "1")]), (1, applied(&[0])));
        assert_eq!(
            run(stored, vec![], vec![put("a", "1")]),
            (2, applied(&[1])),
            "the same value is a change too"
        );
        assert_eq!(
            run(stored, vec![], vec![delete("b")]),
            (2, applied(&[0])),
            "nothing to delete, no change"
        );
        assert_eq!(
            run(
                stored,
                vec![],
                vec![put("b", "1"), put("c", "1"), delete("a")]
            ),
            (3, applied(&[0, 0, 2]))
        );
        assert_eq!(run(stored, vec![], vec![put("a", "1")]), (4, applied(&[0])));
        let a = stored.view(|view| view.get(b"a")).unwrap();
        assert_eq!(
            (a.create_revision, a.mod_revision, a.version),
            (4, 4, 1),
            "a recreated key starts at version 1"
        );
    }

    #[test]
    fn all_conditions_are_checked_before_any_write() {
        let stored = &mut Stored::default();
        run(stored, vec![], vec![put("a", "1")]);
        let failed = Verdict::Failed(Failed {
            condition: 1,
            found: 0,
        });
        let conditions = || vec![when("a", Expect::Revision(1)), when("b", Expect::Exists)];
        assert_eq!(
            run(stored, conditions(), vec![put("b", "1"), put("a", "2")]),
            (1, failed)
        );
        assert_eq!(stored.view(|view| view.get(b"a")).unwrap().value, "1");
        assert_eq!(
            run(stored, vec![when("a", Expect::Revision(1))], vec![]),
            (1, applied(&[])),
            "a read-only command takes no revision"
        );
    }

    #[test]
    fn invalid_command_is_rejected_and_changes_nothing() {
        let stored = &mut Stored::default();
        run(stored, vec![], vec![put("a", "1")]);
        let duplicate = Command {
            operations: vec![put("a", "2"), delete("a")],
            ..Command::default()
        };
        for command in [Command::default(), duplicate] {
            let response = apply(stored, command.encode()).unwrap();
            assert!(
                matches!(
                    response,
                    CommandResponse {
                        revision: 1,
                        verdict: Some(Verdict::Rejected(_))
                    }
                ),
                "{response:?}"
            );
        }
    }

    #[test]
    fn an_undecodable_command_stops_the_member() {
        let known = Command::single(vec![], put("a", "1")).encode();
        let unknown_kind = b"\x12\x00";
        let unknown_operation = b"\x0a\x04\x12\x02\x1a\x00";
        let put_with_unknown_field = b"\x0a\x09\x12\x07\x0a\x05\x0a\x01a\x18\x07";
        for unknown in [
            &b""[..],
            b"\xff\xff",
            unknown_kind,
            unknown_operation,
            put_with_unknown_field,
        ] {
            assert_stops_at_command(&KeyValue, &known, &unknown.into());
        }
    }

    #[test]
    fn corrupt_record_is_an_error() {
        let stored = &mut Stored::default();
        stored.put(&record_key(b"a"), Bytes::from_static(b"\xff"));
        assert!(matches!(
            apply(stored, Command::single(vec![], put("a", "1")).encode()),
            Err(StateError::Corrupt(_))
        ));
    }

    proptest! {
        #[test]
        fn agrees_with_the_model(commands in prop::collection::vec(command(), 1..40)) {
            let (mut stored, mut model) = (Stored::default(), Model::default());
            for command in commands {
                let answer = apply(&mut stored, command.encode()).unwrap();
                prop_assert_eq!(answer, model.apply(&command));
                let all = stored.view(|view| view.page(&PageQuery { limit: usize::MAX, bytes: usize::MAX, ..PageQuery::default() }));
                prop_assert_eq!(all.revision, model.revision);
                let all: Vec<_> = all.entries.into_iter().map(|entry| (entry.key, entry.record)).collect();
                prop_assert_eq!(all, model.records.clone().into_iter().collect::<Vec<_>>());
            }
        }

        #[test]
        fn exactly_the_proposable_bytes_are_applied(bytes in prop::collection::vec(any::<u8>(), 0..100)) {
            let bytes = Bytes::from(bytes);
            let is_proposable = KeyValue.required_level(&bytes).is_ok();
            prop_assert_eq!(apply(&mut Stored::default(), bytes).is_ok(), is_proposable);
        }
    }
}
