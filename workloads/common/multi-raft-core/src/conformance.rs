//! Test helpers for a Raft [`StateMachine`] that must stop at data it cannot decode. They panic if the machine does not conform.
//! They are not behind a Cargo feature, because `make up` and the tests would then build every member twice.

use std::sync::Arc;

use bytes::Bytes;
use quorate_raft::{Entry, Payload};
use quorate_store::{Batch, BatchWrite, Disk, MapStore, MemFs, Read, StateError, StateStore};

use crate::command::{Body, Command};
use crate::keys::{self, Space};
use crate::machine::{StateMachine, check_command};
use crate::meta::Meta;
use crate::request::{Refused, Write};
use crate::tasks::{Context, run};
use crate::types::{GroupId, Outcome};
use crate::work::{Task, TaskResult};

const GROUP: GroupId = 1;

/// Asserts that `unknown` is refused as a proposal, and that as a committed entry it stops the machine and changes nothing.
/// `known` is a command that changes the initial state.
pub fn assert_stops_at_command(machine: &dyn StateMachine, known: &Bytes, unknown: &Bytes) {
    let proposed = check_command(machine, unknown, u32::MAX);
    assert!(
        matches!(proposed, Err(Refused::OutOfService(_))),
        "{unknown:?}: {proposed:?}"
    );
    let store = MapStore::default();
    let entries = vec![Payload::Empty, write(unknown, 0), write(known, 0)];
    assert_stops(machine, &store, entries, "log index 2 ");
    // The store is still usable.
    let result = apply(machine, &store, vec![write(known, 0)]);
    assert!(matches!(result, TaskResult::Applied { .. }), "{result:?}");
}

/// Asserts that `known` stops the machine and changes nothing if its `key` holds the undecodable `value`.
pub fn assert_stops_at_state(machine: &dyn StateMachine, known: &Bytes, key: &[u8], value: Bytes) {
    let store = MapStore::default();
    let writes = vec![BatchWrite::Put(
        keys::key(GROUP, Space::Machine, key),
        value,
    )];
    store
        .write(Batch { writes })
        .expect("a write to the in-memory store failed");
    assert_stops(machine, &store, vec![write(known, 0)], "log index 1 ");
}

/// Applies a command at the group's next log index, and returns the machine's response.
pub fn apply_command(
    machine: &dyn StateMachine,
    store: &dyn StateStore,
    group: GroupId,
    command: Bytes,
) -> Result<Bytes, StateError> {
    let entry = Entry {
        index: Meta::read(store, group)?.applied.index + 1,
        term: 1,
        payload: write(&command, 0),
    };
    match crate::apply::apply(store, machine, 1, group, vec![entry])?
        .outcomes
        .pop()
    {
        Some((.., Outcome::Response(response))) => Ok(response),
        other => panic!("a write without a session has a response, not {other:?}"),
    }
}

/// Raises the group's feature level at its next log index.
pub fn raise_level(machine: &dyn StateMachine, store: &dyn StateStore, group: GroupId, level: u32) {
    let command = Command {
        leader_time_ms: 0,
        body: Body::RaiseLevel(level),
    };
    let entry = Entry {
        index: Meta::read(store, group)
            .expect("the group is readable")
            .applied
            .index
            + 1,
        term: 1,
        payload: Payload::Command(command.encode()),
    };
    crate::apply::apply(store, machine, level, group, vec![entry]).expect("the level is known");
}

fn assert_stops(machine: &dyn StateMachine, store: &MapStore, entries: Vec<Payload>, at: &str) {
    let before = contents(store);
    let result = apply(machine, store, entries);
    let TaskResult::Unsupported(why) = &result else {
        panic!("the machine did not stop: {result:?}");
    };
    assert!(why.contains(at), "{why}");
    assert!(why.contains("run the newer version"), "{why}");
    assert_eq!(contents(store), before);
}

fn write(command: &Bytes, level: u32) -> Payload {
    let write = Write {
        session: None,
        command: command.clone(),
    };
    let body = Body::write(write, level);
    Payload::Command(
        Command {
            leader_time_ms: 0,
            body,
        }
        .encode(),
    )
}

/// Applies entries from index 1 on, as a build that knows feature level 1.
fn apply(machine: &dyn StateMachine, store: &MapStore, payloads: Vec<Payload>) -> TaskResult {
    let disk: Disk = Arc::new(MemFs::default());
    let context = Context {
        disk: &disk,
        store,
        machine,
        feature_level: 1,
        group: GROUP,
    };
    let entries = (1..).zip(payloads).map(|(index, payload)| Entry {
        index,
        term: 1,
        payload,
    });
    run(Task::Apply(entries.collect()), &context)
}

fn contents(store: &MapStore) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut pairs = Vec::new();
    let scanned = store.scan(&[], &[u8::MAX], &mut |key, value| {
        pairs.push((key.to_vec(), value.to_vec()));
        true
    });
    scanned.expect("a scan of the in-memory store failed");
    pairs
}

#[cfg(test)]
mod tests {
    use quorate_store::StateError;

    use super::*;
    use crate::machine::Txn;

    #[derive(Debug)]
    struct Echo;

    impl StateMachine for Echo {
        fn required_level(&self, _: &Bytes) -> Result<u32, StateError> {
            Ok(0)
        }

        fn apply(&self, _: &mut Txn<'_, '_>, _: u64, command: Bytes) -> Result<Bytes, StateError> {
            Ok(command)
        }

        fn min_level(&self) -> u32 {
            crate::FIRST_LEVEL
        }

        fn needs_space(&self, _: &Bytes) -> bool {
            true
        }

        fn restore_value(&self, _: &[u8], value: Bytes, _: u64) -> Result<Bytes, StateError> {
            Ok(value)
        }

        fn finish_restore(&self, _: &mut Txn<'_, '_>, _: u64) -> Result<(), StateError> {
            Ok(())
        }
    }

    #[test]
    fn an_undecodable_entry_is_not_damage() {
        let entries = vec![Payload::Command(Bytes::new())];
        assert_stops(&Echo, &MapStore::default(), entries, "log index 1 ");
    }

    #[test]
    fn a_command_above_the_level_of_the_build_is_not_applied() {
        let entries = vec![write(&Bytes::new(), 1), write(&Bytes::new(), 2)];
        assert_stops(&Echo, &MapStore::default(), entries, "log index 2 ");
    }
}
