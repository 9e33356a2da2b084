//! Upgrades, restores and imports.

use super::*;
use crate::layout::{HEADER, HISTORY, VERSIONS};
use crate::machine::finish_restore;
use crate::store::EntryContext;
use crate::{Command, MVCC_LEVEL, Operation};

#[test]
fn level_one_keeps_the_released_format_and_history_starts_at_the_upgrade() {
    let mut stored = Stored::default();
    let entry = EntryContext {
        index: 5,
        level: 1,
        ..stored.entry
    };
    finish_restore(&mut stored, entry).unwrap();
    stored.entry = entry;
    let old = Operation::Put {
        key: "a".into(),
        value: "old".into(),
        ttl: None,
    };
    stored.apply(Command::single(vec![], old).encode()).unwrap();
    assert_eq!(stored.get(HEADER).unwrap().unwrap()[..], 6u64.to_be_bytes());
    assert_eq!(
        stored.get(b"\x01a").unwrap().unwrap(),
        "\x10\x06\x18\x06\x20\x01\x2a\x03old"
    );
    assert_eq!(stored.bytes_in(HISTORY, 254), 0);

    stored.entry.level = MVCC_LEVEL;
    stored.set("a", "new", 0);
    let at = |revision| stored.range(RangeRequest { revision, ..all() });
    assert_eq!(at(6).unwrap().kvs[0].value, "old");
    assert_eq!(at(5), Err(EtcdError::Compacted));
    assert_eq!(stored.replay(6).unwrap(), stored.changes[1..]);
    assert_eq!(stored.replay(5), Err(Compacted(6)));
}

#[test]
fn a_restore_drops_the_history_and_leases_continue() {
    let mut stored = Stored::default();
    stored.grant(1, 100);
    stored.set("a", "", 1);
    stored.pass_seconds(60);
    let entry = EntryContext {
        index: 5000,
        clock_ms: 0,
        ..stored.entry
    };
    finish_restore(&mut stored, entry).unwrap();
    stored.entry = entry;
    assert_eq!(
        (stored.replay(1), stored.bytes_in(HISTORY, VERSIONS)),
        (Err(Compacted(5000)), 0)
    );
    stored.pass_seconds(40);
    assert_eq!(stored.keys(), "a");
    stored.pass_seconds(1);
    assert_eq!(stored.keys(), "");
}

fn step(id: u64, sequence: u64, key: &'static str, lease: i64) -> ImportRequest {
    let kv = KeyValue {
        key: key.into(),
        create_revision: 40,
        mod_revision: 50,
        version: 3,
        lease,
        value: "v".into(),
    };
    let events = vec![Event {
        kv: Some(kv),
        ..Default::default()
    }];
    ImportRequest {
        id,
        sequence,
        events,
        ..Default::default()
    }
}

#[test]
fn an_import_is_exclusive_and_restartable_and_continues_above_its_source() {
    let mut stored = Stored::default();
    for step in [
        step(1, 0, "x", 5),
        step(2, 0, "a", 7),
        step(2, 1, "b", 8),
        step(2, 0, "y", 0),
    ] {
        stored.run(Op::Import(step)).unwrap();
    }
    for (op, error) in [
        (Op::Import(step(1, 1, "z", 0)), EtcdError::ImportSuperseded),
        (Op::Import(step(2, 3, "z", 0)), EtcdError::ImportSuperseded),
        (Op::Import(step(2, 2, "", 0)), EtcdError::InvalidImport),
        (Op::Put(put("z", "", 0)), EtcdError::Importing),
    ] {
        assert_eq!(stored.run(op), Err(error));
    }
    stored.pass_seconds(20);
    let leases = vec![ImportedLease {
        id: 7,
        granted_ttl: 5,
        remaining_ttl: 4,
    }];
    stored
        .run(Op::Import(ImportRequest {
            leases,
            finish_revision: 60,
            ..step(2, 2, "c", 0)
        }))
        .unwrap();
    assert_eq!(
        (&*stored.keys(), stored.replay(59)),
        ("abc", Err(Compacted(60)))
    );
    assert_eq!(
        stored.run(Op::Import(step(3, 0, "z", 0))),
        Err(EtcdError::ImportNotEmpty)
    );
    stored.pass_seconds(4);
    assert_eq!((&*stored.keys(), stored.changes[0].revision), ("ac", 61));
    stored.pass_seconds(2);
    assert_eq!((&*stored.keys(), stored.header().leases), ("c", 0));
}
