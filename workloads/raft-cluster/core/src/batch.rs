//! Applies a `/kv` command. Without a TTL, and within the limit on deletes, it has the same result
//! at every feature level.

use quorate_store::StateError;

use crate::command::{Command, Operation};
use crate::error::KvError;
use crate::key_range::KeyRange;
use crate::lease;
use crate::record::RecordMeta;
use crate::response::{Applied, Failed, OperationResult, Verdict};
use crate::staged::{Staged, commit};
use crate::store::Store;

pub(crate) fn apply(store: &mut Store<'_>, command: Command) -> Result<Verdict, KvError> {
    store.header.check_writable(command.needs_space())?;
    let mut staged = Staged::for_command(store);
    for (at, condition) in (0..).zip(&command.conditions) {
        let found = mod_revision(&mut staged, &condition.key)?;
        if !condition.expect.holds(found) {
            return Ok(Verdict::Failed(Failed {
                condition: at,
                found: found.unwrap_or(0),
            }));
        }
    }
    let mut leases = Vec::new();
    if command.ttls().next().is_some() {
        // Grants are not staged, so a refusal must precede them. One record always fits.
        if command.operations.len() > 1 {
            for operation in &command.operations {
                staged.charge_committed(operation.key())?;
            }
        }
        for ttl in command.ttls() {
            leases.push(lease::grant(store, 0, ttl, true)?);
        }
        staged = Staged::for_command(store);
    }
    let mut results = Vec::with_capacity(command.operations.len());
    let mut leases = leases.into_iter();
    for operation in command.operations {
        let previous = mod_revision(&mut staged, operation.key())?.unwrap_or(0);
        results.push(OperationResult { previous });
        match operation {
            Operation::Put { key, value, ttl } => {
                let lease = ttl.map_or(0, |_| leases.next().expect("each TTL has a lease"));
                staged.put(&key, value, lease)?;
            }
            Operation::Delete { key } => {
                staged.delete(&KeyRange::Key(&key))?;
            }
        }
    }
    let changes = staged.changes;
    commit(store, changes)?;
    Ok(Verdict::Applied(Applied { results }))
}

fn mod_revision(staged: &mut Staged<'_>, key: &[u8]) -> Result<Option<u64>, StateError> {
    staged
        .committed(key)?
        .map(|stored| Ok(RecordMeta::of(&stored)?.mod_revision))
        .transpose()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_multi_raft_core::conformance::assert_stops_at_command;

    use bytes::Bytes;
    use quorate_multi_raft_core::StateMachine;

    use super::*;
    use crate::command::{Condition, Expect};
    use crate::layout::record_key;
    use crate::model::{Model, Stored, apply, command};
    use crate::table::Table;
    use crate::view::PageQuery;
    use crate::{CommandResponse, KeyValue};

    fn put(key: &'static str, value: &'static str) -> Operation {
        Operation::Put {
            key: key.into(),
            value: value.into(),
            ttl: None,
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
        let unknown_kind = b"\xfa\x07\x00";
        let unknown_operation = b"\x0a\x04\x12\x02\x1a\x00";
        let put_with_unknown_field = b"\x0a\x09\x12\x07\x0a\x05\x0a\x01a\x78\x07";
        let etcd_put_with_unknown_field = b"\x12\x02\x78\x07";
        for unknown in [
            &b""[..],
            b"\xff\xff",
            unknown_kind,
            unknown_operation,
            put_with_unknown_field,
            etcd_put_with_unknown_field,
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
            prop_assert_eq!(Stored::default().apply(bytes).is_ok(), is_proposable);
        }
    }
}
