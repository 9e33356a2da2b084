//! Exporting a replica, and restoring from the parts of several.

use super::*;
use crate::node::backup::{export, import};
use crate::replica::ReplicaError;

type Record = (Vec<u8>, Bytes);

fn records(member: &mut Member) -> Vec<Record> {
    let mut records = Vec::new();
    export(&mut member.replica, LAYOUT, |key, value| {
        records.push((key.to_vec(), Bytes::copy_from_slice(value)));
        Ok::<_, ReplicaError>(())
    })
    .unwrap();
    records
}

fn restore(member: &mut Member, records: &[Record]) {
    for (key, value) in records {
        import(&mut member.replica, key, value.clone(), START_MS).unwrap();
    }
}

#[test]
fn a_partition_is_exported_if_it_has_rows_or_a_version() {
    let [mut pruned, mut partial, empty] = members();
    pruned.write("k", set("v"));
    partial.apply([&pruned.write("k", set("w"))]);
    pruned.write("k", Delete);
    pruned.prune();
    assert!(partial.version().is_empty() && pruned.root() == 0);
    assert_eq!(
        [pruned, partial, empty].map(|mut it| records(&mut it).len()),
        [1, 1, 0]
    );
}

#[test]
fn a_restore_adopts_the_version_only_with_the_last_page() {
    let [mut source, mut restored] = members();
    for key in 0..20 {
        source.write(&key.to_string(), set(&"x".repeat(20_000)));
    }
    let records = records(&mut source);
    assert!(records.len() > 1);
    for record in records {
        assert!(restored.version().is_empty());
        restore(&mut restored, &[record]);
    }
    assert_eq!(
        (restored.root(), restored.version()),
        (source.root(), source.version())
    );
    assert!(restored.replica.take_changed().is_empty());
}

#[test]
fn an_older_part_does_not_bring_back_a_deleted_key() {
    let [mut old, mut new] = members();
    new.apply([&old.write("deleted", set("v"))]);
    old.write("kept", set("v"));
    new.write("deleted", Delete);
    new.prune();
    let parts = [records(&mut old), records(&mut new)];
    for order in [[0, 1], [1, 0]] {
        let [mut restored] = members();
        for at in order {
            restore(&mut restored, &parts[at]);
        }
        assert_eq!(
            [restored.show("deleted"), restored.show("kept")],
            ["absent".to_owned(), old.show("kept")]
        );
    }
}

#[test]
fn a_malformed_record_is_refused() {
    let [mut member] = members();
    for (key, value) in [(&[0][..], ""), (&[0, 0], "\x0a"), (&[0, 1], "")] {
        assert!(matches!(
            import(&mut member.replica, key, value.into(), START_MS),
            Err(ReplicaError::Malformed)
        ));
    }
}
