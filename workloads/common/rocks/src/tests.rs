//! Tests of the RocksDB state store: conformance, crashes and tombstone cleanup.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use quorate_store::conformance::{self, Fixture};
use tempfile::TempDir;

use super::*;

fn small() -> RocksOptions {
    RocksOptions {
        block_cache_bytes: 1 << 20,
        write_buffer_bytes: 64 << 10,
        max_open_files: 64,
        write_ahead_log: false,
    }
}

fn put(key: &str, value: &str) -> Batch {
    let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
    Batch {
        writes: vec![BatchWrite::Put(bytes(key), bytes(value))],
    }
}

/// Simulates a process kill by copying the directory while the store is open. This does not simulate power loss: the power-loss
/// tests on a FUSE file system cover RocksDB's own syncs.
struct DirFixture {
    root: TempDir,
    generation: u32,
    options: RocksOptions,
}

impl DirFixture {
    fn path(&self) -> PathBuf {
        self.root.path().join(self.generation.to_string())
    }
}

impl Fixture for DirFixture {
    type Store = RocksStore;

    fn open(&mut self) -> RocksStore {
        RocksStore::open(&self.path(), &self.options).unwrap()
    }

    fn crash(&mut self, store: RocksStore, _rng: &mut fastrand::Rng) {
        let from = self.path();
        self.generation += 1;
        let to = self.path();
        // A compaction may be running, so copy until the files are stable.
        loop {
            let before = files(&from);
            let _ = fs::remove_dir_all(&to);
            fs::create_dir_all(&to).unwrap();
            let copied = before
                .keys()
                .all(|name| fs::copy(from.join(name), to.join(name)).is_ok());
            if copied && files(&from) == before {
                break;
            }
        }
        drop(store);
    }
}

fn files(folder: &Path) -> BTreeMap<String, u64> {
    let entries = fs::read_dir(folder).unwrap().map(Result::unwrap);
    entries
        .map(|entry| {
            (
                entry.file_name().into_string().unwrap(),
                entry.metadata().map_or(0, |meta| meta.len()),
            )
        })
        .filter(|(name, _)| !name.starts_with("LO"))
        .collect()
}

#[test]
fn it_conforms() {
    conformance::run(|| DirFixture {
        root: tempfile::tempdir().unwrap(),
        generation: 0,
        options: small(),
    });
}

#[test]
fn with_a_wal_a_flush_survives_a_crash_without_a_table() {
    let mut fixture = DirFixture {
        root: tempfile::tempdir().unwrap(),
        generation: 0,
        options: RocksOptions {
            write_ahead_log: true,
            ..small()
        },
    };
    let store = fixture.open();
    store.write(put("key", "value")).unwrap();
    store.flush().unwrap();
    let names = files(&fixture.path());
    assert!(!names.keys().any(|name| name.ends_with(".sst")));
    fixture.crash(store, &mut fastrand::Rng::new());
    assert_eq!(fixture.open().get(b"key").unwrap().unwrap(), "value");
}

#[test]
fn damage_to_synced_writes_is_corruption_and_a_torn_tail_is_not() {
    /// Changes a log, of which this many bytes are synced.
    type Damage = fn(&mut Vec<u8>, usize);
    let cases: [(Damage, bool); 8] = [
        (|log, synced| log[synced / 10] ^= 1, true),
        (|log, synced| log[synced - 1] ^= 1, true),
        (|log, synced| log[synced / 2..].fill(0), true),
        (|log, synced| log.truncate(synced / 2), true),
        (|log, synced| log.truncate(synced + 3), false),
        (|log, synced| log.truncate(synced + 12), false),
        (|log, synced| log[synced + 12] ^= 1, false),
        (|log, synced| log[synced + 12..].fill(0), false),
    ];
    let options = RocksOptions {
        write_ahead_log: true,
        ..RocksOptions::default()
    };
    for (case, (damage, is_corrupt)) in cases.into_iter().enumerate() {
        let folder = tempfile::tempdir().unwrap();
        let open = || RocksStore::open(folder.path(), &options);
        let store = open().unwrap();
        let write = |key: u32| store.write(put(&key.to_string(), "value")).unwrap();
        (0..1000).for_each(write);
        store.flush().unwrap();
        let (name, synced) = files(folder.path())
            .into_iter()
            .rfind(|(name, _)| name.ends_with(".log"))
            .unwrap();
        (1000..1010).for_each(write);
        drop(store);
        let path = folder.path().join(name);
        let mut log = fs::read(&path).unwrap();
        damage(&mut log, synced as usize);
        fs::write(&path, &log).unwrap();

        if is_corrupt {
            for _ in 0..2 {
                assert!(matches!(open(), Err(StateError::Corrupt(_))), "case {case}");
            }
            assert_eq!(fs::read(&path).unwrap(), log, "case {case}");
            RocksStore::accept_lost_writes(folder.path()).unwrap();
        }
        for _ in 0..2 {
            let store = open().unwrap();
            assert!(store.get(b"0").unwrap().is_some(), "case {case}");
            assert_eq!(
                store.get(b"999").unwrap().is_none(),
                is_corrupt,
                "case {case}"
            );
            store.flush().unwrap();
        }
    }
}

#[test]
fn second_open_reports_the_lock() {
    let folder = tempfile::tempdir().unwrap();
    let _first = RocksStore::open(folder.path(), &small()).unwrap();
    let second = RocksStore::open(folder.path(), &small()).unwrap_err();
    assert!(
        second
            .to_string()
            .contains("another process uses this folder"),
        "{second}"
    );
}

#[test]
fn a_damaged_table_is_corruption() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &small()).unwrap();
    for key in 0..500 {
        store
            .write(put(
                &format!("key{key:04}"),
                "a value that is long enough to fill some blocks of a table",
            ))
            .unwrap();
    }
    store.flush().unwrap();
    drop(store);
    for (name, len) in files(folder.path()) {
        if name.ends_with(".sst") {
            let mut bytes = fs::read(folder.path().join(&name)).unwrap();
            bytes[len as usize / 3] ^= 1;
            fs::write(folder.path().join(&name), bytes).unwrap();
        }
    }
    let store = RocksStore::open(folder.path(), &small()).unwrap();
    let scanned = store.scan(b"", b"z", &mut |_, _| true);
    assert!(
        matches!(scanned, Err(StateError::Corrupt(_))),
        "{scanned:?}"
    );
    let view = store.view().unwrap();
    assert!(matches!(
        view.scan(b"", b"z", &mut |_, _| true),
        Err(StateError::Corrupt(_))
    ));
}

#[test]
fn a_missing_table_is_corruption() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &small()).unwrap();
    store.write(put("key", "value")).unwrap();
    store.flush().unwrap();
    drop(store);
    for name in files(folder.path())
        .into_keys()
        .filter(|name| name.ends_with(".sst"))
    {
        fs::remove_file(folder.path().join(name)).unwrap();
    }
    let opened = RocksStore::open(folder.path(), &small());
    assert!(matches!(opened, Err(StateError::Corrupt(_))), "{opened:?}");
}

const CHILD: &str = "QUORATE_ROCKS_TEST_CHILD";

/// Not a real test: the child process that the next test kills.
#[test]
fn child_that_writes_until_killed() {
    let Some(folder) = std::env::var_os(CHILD) else {
        return;
    };
    let store = RocksStore::open(Path::new(&folder), &small()).unwrap();
    for number in 0..=u64::MAX {
        let value = Bytes::from(format!("{number:020}{}", "x".repeat(200)));
        let keys = [
            "first".to_owned(),
            format!("key{}", number % 50),
            "last".to_owned(),
        ];
        let writes = keys
            .into_iter()
            .map(|key| BatchWrite::Put(Bytes::from(key), value.clone()))
            .collect();
        store.write(Batch { writes }).unwrap();
        if number % 97 == 0 {
            store.flush().unwrap();
            println!("flushed {number}");
        }
    }
}

#[test]
fn a_killed_process_leaves_a_prefix_with_all_that_was_flushed() {
    for lines in [1, 5, 30] {
        let folder = tempfile::tempdir().unwrap();
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args([
                "--exact",
                "tests::child_that_writes_until_killed",
                "--nocapture",
            ])
            .env(CHILD, folder.path())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let output = BufReader::new(child.stdout.take().unwrap())
            .lines()
            .map(Result::unwrap);
        let reported = output.filter_map(|line| {
            line.split_once("flushed ")
                .map(|(_, number)| number.to_owned())
        });
        let flushed: u64 = reported.take(lines).last().unwrap().parse().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();

        let store = RocksStore::open(folder.path(), &small()).unwrap();
        let value = |key: &str| {
            store
                .get(key.as_bytes())
                .unwrap()
                .map(|value| value[..20].to_vec())
        };
        let number: u64 = String::from_utf8(value("first").unwrap())
            .unwrap()
            .parse()
            .unwrap();
        assert!(number >= flushed, "{number} < {flushed}");
        assert_eq!(value("first"), value("last"), "a batch was kept in part");
        assert_eq!(value("first"), value(&format!("key{}", number % 50)));
        for back in 1..50.min(number) {
            let kept: u64 =
                String::from_utf8(value(&format!("key{}", (number - back) % 50)).unwrap())
                    .unwrap()
                    .parse()
                    .unwrap();
            assert_eq!(kept, number - back, "no prefix");
        }
    }
}

#[test]
fn memory_is_accounted() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &small()).unwrap();
    assert!(store.memory() > 0);
}

/// The number of deleted keys that a full scan skips.
fn skipped(store: &RocksStore) -> u64 {
    use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};
    set_perf_stats(PerfStatsLevel::EnableCount);
    let mut context = PerfContext::default();
    context.reset();
    let view = store.view().unwrap();
    view.scan(b"", b"\xff", &mut |_, _| true).unwrap();
    context.metric(PerfMetric::InternalKeySkippedCount)
        + context.metric(PerfMetric::InternalDeleteSkippedCount)
}

#[test]
fn scan_skips_few_tombstones() {
    const KEYS: u32 = 100_000;
    let folder = tempfile::tempdir().unwrap();
    let options = RocksOptions::default();
    let store = RocksStore::open(folder.path(), &options).unwrap();
    let key = |number: u32| Bytes::from(format!("key-{number:08}"));
    let value = Bytes::from_static(&[b'v'; 100]);
    let numbers: Vec<u32> = (0..KEYS).collect();
    let write = |one: &dyn Fn(u32) -> BatchWrite| {
        for batch in numbers.chunks(128) {
            let writes = batch.iter().map(|number| one(*number)).collect();
            store.write(Batch { writes }).unwrap();
        }
    };
    write(&|number| BatchWrite::Put(key(number), value.clone()));
    store.flush().unwrap();
    write(&|number| BatchWrite::Delete(key(number)));
    // Allows for the active memtable and for those being flushed.
    let bound = 3 * MAX_DELETIONS as u64;
    let begun = std::time::Instant::now();
    loop {
        let skipped = skipped(&store);
        if skipped <= bound {
            break;
        }
        assert!(
            begun.elapsed().as_secs() < 60,
            "{skipped} deleted keys are skipped"
        );
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    drop(store);
    let store = RocksStore::open(folder.path(), &options).unwrap();
    assert!(skipped(&store) <= bound, "after a start");
}
