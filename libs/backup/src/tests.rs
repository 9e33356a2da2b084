//! Tests of the backup format and of retention, on a volume.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use quorate_wire::BackupPart;

use crate::{BackupStore, Contents, Index};

fn with_store(test: impl FnOnce(&BackupStore, &Path)) {
    let (runtime, folder) = (
        tokio::runtime::Runtime::new().unwrap(),
        tempfile::tempdir().unwrap(),
    );
    let _context = runtime.enter();
    test(
        &BackupStore::on_volume(folder.path(), "p").unwrap(),
        &folder.path().join("p"),
    );
}

fn contents(partition: u16, partition_count: u16) -> Contents {
    Contents {
        partitions: vec![partition],
        partition_count,
        ..Contents::whole("Test", 7)
    }
}

pub(crate) fn write(store: &BackupStore, name: &str, (index, count): (u16, u16), records: u32) {
    let part = BackupPart {
        index: index.into(),
        count: count.into(),
    };
    let written = store.write_part(name, part, contents(index, count), |sink| {
        (0..records).try_for_each(|at| sink(&at.to_be_bytes(), b"value"))
    });
    written.unwrap();
}

pub(crate) fn error_of(store: &BackupStore, name: &str) -> String {
    format!(
        "{:#}",
        store
            .open(name)
            .and_then(|backup| backup.verify())
            .unwrap_err()
    )
}

#[test]
fn records_return_in_order_and_a_finished_part_is_not_overwritten() {
    with_store(|store, _| {
        write(store, "a", (0, 1), 50_000);
        write(store, "a", (0, 1), 1);
        let mut keys = Vec::new();
        let read = store.open("a").unwrap().read(|records| {
            keys.extend(records.into_iter().map(|(key, _)| key.to_vec()));
            Ok(())
        });
        read.unwrap();
        assert!(keys.into_iter().eq((0..50_000u32).map(u32::to_be_bytes)));
    });
}

#[test]
fn a_large_part_continues_in_further_objects_and_can_be_read_from_any_block() {
    with_store(|store, folder| {
        write(store, "small", (0, 1), 100_000);
        let segment_bytes = store.open("small").unwrap().stored_bytes() / 4;
        let store = store.clone().with_segment_bytes(segment_bytes);
        write(&store, "a", (0, 1), 100_000);
        let manifest = store.manifest("a", 0).unwrap().unwrap();
        assert_eq!((manifest.format, manifest.segments.len()), (3, 4));

        let backup = store.open("a").unwrap();
        let blocks_from = |offset| {
            let mut reader = backup.read_from(offset).unwrap();
            let blocks = std::iter::from_fn(|| reader.next_block().unwrap());
            Vec::from_iter(blocks.map(|it| (it.offset, it.records)))
        };
        let all = blocks_from(0);
        let keys = all.iter().flat_map(|it| &it.1).map(|it| it.0.to_vec());
        assert!(keys.eq((0..100_000u32).map(u32::to_be_bytes)));
        for (at, (offset, _)) in all.iter().enumerate() {
            assert!(blocks_from(*offset) == all[at..]);
            assert_eq!(backup.bytes_read(), backup.stored_bytes());
        }

        fs::remove_file(folder.join("a/part-0.3.data")).unwrap();
        assert!(error_of(&store, "a").contains("is missing"));
    });
}

#[test]
fn a_manifest_without_segments_describes_one_object() {
    with_store(|store, folder| {
        write(store, "a", (0, 1), 20);
        let file = folder.join("a/part-0.json");
        let mut manifest: serde_json::Value =
            serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        assert_eq!(manifest["format"], 3);
        manifest["format"] = 1.into();
        let fields = manifest.as_object_mut().unwrap();
        assert!(fields.remove("segments").is_some());
        fs::write(&file, manifest.to_string()).unwrap();
        store.open("a").unwrap().verify().unwrap();
    });
}

#[test]
fn every_truncation_every_changed_byte_and_a_newer_format_are_refused() {
    with_store(|store, folder| {
        write(store, "a", (0, 1), 20);
        let file = folder.join("a/part-0.data");
        let data = fs::read(&file).unwrap();
        for at in 0..data.len() {
            fs::write(&file, &data[..at]).unwrap();
            assert!(error_of(store, "a").contains("is truncated"));
            let mut changed = data.clone();
            changed[at] ^= 0x40;
            fs::write(&file, changed).unwrap();
            assert!(error_of(store, "a").contains("is corrupt"));
        }
        fs::write(folder.join("a/part-0.json"), r#"{"format": 4}"#).unwrap();
        assert!(error_of(store, "a").contains("newer format 4"));
        assert!(error_of(store, "../a").contains("lower-case letters"));
    });
}

#[test]
fn a_backup_needs_all_parts_and_all_partitions() {
    with_store(|store, _| {
        write(store, "a", (0, 2), 1);
        assert!(error_of(store, "a").contains("part 1 of 2 is missing"));
        let part = BackupPart { index: 1, count: 2 };
        assert!(
            store
                .write_part("a", part, contents(1, 2), |_| anyhow::bail!("no disk"))
                .is_err()
        );
        assert!(error_of(store, "a").contains("part 1 of 2 is missing"));
        store
            .write_part("a", part, contents(0, 2), |_| Ok(()))
            .unwrap();
        assert!(error_of(store, "a").contains("no part has partition 1"));
    });
}

#[test]
fn retention_counts_only_complete_backups_of_its_own_resource() {
    with_store(|store, _| {
        for name in ["0-other", "1-own", "2-own", "3-own"] {
            write(store, name, (0, 1), 1);
        }
        write(store, "4-own", (0, 2), 1);
        write(store, "5-own", (0, 2), 1);
        store.prune("-own", 2, "5-own", &[]).unwrap();
        assert_eq!(
            Vec::from_iter(store.names().unwrap()),
            ["0-other", "2-own", "3-own", "5-own"]
        );
        write(store, "5-own", (1, 2), 1);
        store.prune("-own", 2, "5-own", &[]).unwrap();
        assert_eq!(
            Vec::from_iter(store.names().unwrap()),
            ["0-other", "3-own", "5-own"]
        );
    });
}

/// Writes a backup, applies retention, and returns the remaining names.
fn rotate(store: &BackupStore, name: &str, keep: usize) -> Vec<String> {
    write(store, name, (0, 1), 0);
    store.prune("-own", keep, name, &[]).unwrap();
    Vec::from_iter(store.names().unwrap())
}

#[test]
fn an_attachment_is_read_apart_and_verified() {
    with_store(|store, folder| {
        store
            .write_with_attachment(
                "1",
                contents(0, 1),
                |sink| sink(b"row", b""),
                |sink| sink(b"file", b""),
            )
            .unwrap();
        let backup = store.open("1").unwrap();
        let mut keys = Vec::new();
        let mut visit = |records: Vec<(bytes::Bytes, bytes::Bytes)>| {
            keys.extend(records.into_iter().map(|(key, _)| key));
            Ok(())
        };
        backup.read(&mut visit).unwrap();
        backup.read_attachment(&mut visit).unwrap();
        assert_eq!(keys, ["row", "file"]);
        fs::write(folder.join("1/part-1.data"), "").unwrap();
        assert!(error_of(store, "1").contains("part 1 is truncated"));
        fs::remove_file(folder.join("1/part-1.json")).unwrap();
        assert!(store.open("1").is_err());
    });
}

#[test]
fn suspect_backups_replace_only_each_other() {
    with_store(|store, _| {
        rotate(store, "1-own", 1);
        for name in ["2-suspect-own", "3-suspect-own"] {
            assert_eq!(rotate(store, name, 1), ["1-own", name]);
        }
        assert_eq!(rotate(store, "4-own", 1), ["4-own"]);
    });
}

#[test]
fn a_backup_that_failed_verification_does_not_count_until_it_passes() {
    with_store(|store, folder| {
        rotate(store, "1-own", 2);
        rotate(store, "2-own", 2);
        let has_failed = || store.summaries("-own").unwrap()[1].failed_verification;
        let file = folder.join("2-own/part-0.data");
        let data = fs::read(&file).unwrap();
        assert_eq!(data.len(), quorate_wire::EMPTY_PART_BYTES);
        fs::write(&file, "").unwrap();
        error_of(store, "2-own");
        assert!(has_failed());
        assert_eq!(rotate(store, "3-own", 2), ["1-own", "2-own", "3-own"]);
        fs::write(&file, data).unwrap();
        store.open("2-own").unwrap().verify().unwrap();
        assert!(!has_failed());
        assert_eq!(rotate(store, "3-own", 2), ["2-own", "3-own"]);
    });
}

/// Writes a backup with one new chunk and the newest of its base. Returns whether it had a base.
fn increment(store: &BackupStore, name: &str) -> bool {
    let mut has_base = false;
    let written = store.write_incremental(name, contents(0, 1), |base, put| {
        has_base = base.is_some();
        let reused = base.and_then(|mut base| base.chunks.pop_last());
        Ok(Index {
            data: name.into(),
            chunks: reused.into_iter().chain([put(name.as_bytes())?]).collect(),
        })
    });
    written.unwrap();
    has_base
}

fn chunk_files(folder: &Path) -> Vec<std::path::PathBuf> {
    let mut files: Vec<_> = fs::read_dir(folder.join("_chunks-own"))
        .unwrap()
        .map(|it| it.unwrap().path())
        .collect();
    files.sort();
    files
}

#[test]
fn a_chunk_stays_while_any_backup_needs_it() {
    with_store(|store, folder| {
        let had_bases = ["0-other", "1-own", "2-own", "3-own"].map(|name| increment(store, name));
        assert_eq!(had_bases, [false, false, true, true]);
        let failed = store.write_incremental("4-own", contents(0, 1), |_, put| {
            put(b"orphan")?;
            anyhow::bail!("no leader")
        });
        assert!(failed.is_err());
        for (keep, latest, chunks) in [(2, "3-own", 4), (2, "4-own", 3), (1, "4-own", 2)] {
            store.prune("-own", keep, latest, &[]).unwrap();
            assert_eq!(chunk_files(folder).len(), chunks);
        }
        let backup = store.open("3-own").unwrap();
        let chunks = backup.index().unwrap().chunks;
        assert_eq!(
            Vec::from_iter(chunks.iter().map(|it| backup.chunk(it).unwrap())),
            [b"2-own", b"3-own"]
        );
        store.open("0-other").unwrap().verify().unwrap();
    });
}

#[test]
fn a_damaged_or_missing_chunk_is_reported_and_not_reused() {
    with_store(|store, folder| {
        increment(store, "1-own");
        increment(store, "2-own");
        let file = &chunk_files(folder)[0];
        let mut data = fs::read(file).unwrap();
        data[6] ^= 1;
        fs::write(file, data).unwrap();
        assert!(error_of(store, "1-own").contains("is corrupt"));
        assert!(!increment(store, "3-own"));
        assert!(increment(store, "4-own"));
        fs::remove_file(&chunk_files(folder)[3]).unwrap();
        assert!(!increment(store, "5-own"));
        assert!(error_of(store, "4-own").contains("is missing"));
    });
}

#[test]
fn other_users_cannot_read_a_backup_on_a_volume() {
    with_store(|store, folder| {
        // An interrupted attempt has left its staged file.
        fs::create_dir_all(folder.join("a")).unwrap();
        fs::write(folder.join("a/part-0.data#1"), "").unwrap();
        write(store, "a", (0, 1), 10);
        for file in ["a/part-0.data", "a/part-0.json"] {
            let mode = fs::metadata(folder.join(file))
                .unwrap()
                .permissions()
                .mode();
            assert_eq!(mode & 0o777, 0o640, "{file}");
        }
    });
}
