//! Tests that function libraries reach replicas, other shards, snapshots, backups and exports.

use quorate_cache_formats::file::{RdbReader, Record};

use super::collection_tests::replicate;
use super::large_collection_tests::copy_step;
use super::persistence_tests::{load, save};
use super::tests::Client;
use super::unsharded_tests::member;
use crate::{ExportChunk, Settings, SlotFilter, Slots, Snapshot};

const MISSING: &str = "-ERR Function not found";

fn library(name: &str) -> String {
    format!("#!lua name={name}\nredis.register_function('{name}', function() return 1 end)")
}

fn with_library(mut client: Client, name: &str) -> Client {
    assert!(
        client
            .send(["function", "load", &library(name)])
            .1
            .starts_with(b"$")
    );
    client
}

fn copy(mut snapshot: Snapshot, from: &mut Client, to: &mut Client) {
    from.engine.journal().clear();
    while copy_step(&mut snapshot, from, to).1 {}
}

#[test]
fn a_replica_gets_the_libraries_by_the_stream_and_by_any_resync() {
    let (mut primary, mut replica) = (
        with_library(member(1), "a"),
        with_library(member(2), "stale"),
    );
    copy(Snapshot::of(&Slots::none()), &mut primary, &mut replica);
    replica.check(&[("fcall a 0", ":1"), ("fcall stale 0", MISSING)]);
    let mut primary = with_library(primary, "b");
    primary.check(&[("function delete a", "+OK"), ("flushall", "+OK")]);
    replicate(&mut primary, &mut replica);
    replica.check(&[
        ("fcall a 0", MISSING),
        ("script flush", "+OK"),
        ("fcall b 0", ":1"),
    ]);
    primary.request("function flush");
    copy(Snapshot::of(&Slots::none()), &mut primary, &mut replica);
    replica.check(&[("fcall b 0", MISSING)]);
    replica.engine.set_replica(true);
    assert!(replica.request("function flush").starts_with("-READONLY"));
}

#[test]
fn only_a_shard_without_libraries_imports_them() {
    let (mut source, mut new, mut old) = (
        with_library(member(1), "a"),
        member(2),
        with_library(member(3), "own"),
    );
    for target in [&mut new, &mut old] {
        copy(
            Snapshot::for_migration(&Slots::from_iter([7])),
            &mut source,
            target,
        );
    }
    new.check(&[("fcall a 0", ":1")]);
    old.check(&[("fcall a 0", MISSING), ("fcall own 0", ":1")]);
}

#[test]
fn a_snapshot_each_part_of_a_backup_and_an_export_have_the_libraries() {
    let mut source = with_library(Client::new(Settings::default()), "a");
    let saved = save(&mut source, 1, |_| {});
    let part = SlotFilter::new(Slots::from_iter([7])).push(&saved).unwrap();
    for bytes in [saved, part] {
        load(&bytes, Settings::default(), 0).check(&[("fcall a 0", ":1")]);
    }
    source.engine.begin_export().unwrap();
    let Ok(ExportChunk::Bytes(file)) = source.engine.export_next(1 << 20) else {
        panic!("the export is empty");
    };
    let record = RdbReader::new(&file[..], usize::MAX).unwrap().next_record();
    assert_eq!(record.unwrap(), Some(Record::Function(library("a").into())));
}

#[test]
fn a_library_past_a_limit_changes_nothing() {
    let mut client = with_library(member(1), "a");
    for (code, error) in [
        ("while true do end".to_owned(), "FUNCTION LOAD timeout"),
        (
            "local s = 'x' while true do s = s .. s end".to_owned(),
            "OOM",
        ),
        (format!("--{}", "x".repeat(300_000)), "1/64"),
    ] {
        let reply = client
            .send([
                "function",
                "load",
                "replace",
                &format!("{} {code}", library("a")),
            ])
            .1;
        let reply = String::from_utf8_lossy(&reply);
        assert!(reply.contains(error), "{reply}");
        client.check(&[("fcall a 0", ":1")]);
    }
}
