//! Compares the write-back store with a plain one, through crashes.

use bytes::Bytes;
use fastrand::Rng;
use quorate_store::{Batch, BatchWrite, MapStore, Read, StateError, StateStore};

use super::{Limits, POSITIONS, WriteBackStore, record};

const LIMITS: Limits = Limits {
    cache_bytes: 1 << 20,
    positions: POSITIONS,
    log_bytes: 1 << 20,
    record_bytes: 1 << 10,
    min_batch_writes: 1,
    idle_ticks: 1,
};

type Rows = Vec<(Vec<u8>, Vec<u8>)>;

fn rows_from(store: &dyn Read, start: &[u8]) -> Rows {
    let mut rows = Vec::new();
    let mut collect = |key: &[u8], value: &[u8]| {
        rows.push((key.to_vec(), value.to_vec()));
        true
    };
    store.scan(start, record::END_KEY, &mut collect).unwrap();
    rows
}

fn rows(store: &dyn Read) -> Rows {
    rows_from(store, b"")
}

fn log_bytes(disk: &MapStore) -> usize {
    let records = rows_from(disk, record::FIRST_KEY);
    records.iter().map(|(_, value)| value.len()).sum()
}

fn put(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Batch {
    Batch {
        writes: vec![BatchWrite::Put(key.into(), value.into())],
    }
}

/// A store whose key `a` is 0 on disk, and 1, 2 and 3 in the log.
fn with_dirty_row() -> (MapStore, WriteBackStore) {
    let disk = MapStore::default();
    let store = WriteBackStore::open(disk.clone(), LIMITS).unwrap();
    for value in ["0", "1", "2", "3"] {
        store.write_deferred(put("a", value)).unwrap();
    }
    assert_eq!(disk.get(b"a").unwrap().unwrap(), "0");
    (disk, store)
}

fn draw_key(rng: &mut Rng) -> Bytes {
    vec![rng.u8(..16)].into()
}

fn draw_write(rng: &mut Rng) -> BatchWrite {
    let key = draw_key(rng);
    match rng.u8(..40) {
        0 => BatchWrite::DeleteRange(key, draw_key(rng)),
        1..4 => BatchWrite::Delete(key),
        4 => BatchWrite::Put(key, vec![rng.u8(..); rng.usize(1020..1030)].into()),
        5..12 => BatchWrite::Put(key, vec![rng.u8(..); rng.usize(24..64)].into()),
        _ => BatchWrite::Put(key, vec![rng.u8(..); rng.usize(..4)].into()),
    }
}

#[test]
fn reads_views_and_every_crash_point_match_a_plain_store() {
    let mut replays = 0;
    for seed in 0..40 {
        let mut rng = Rng::with_seed(seed);
        let (disk, plain) = (MapStore::default(), MapStore::default());
        for _ in 0..5 {
            let limits = Limits {
                cache_bytes: 1 << rng.u32(7..14),
                positions: POSITIONS,
                log_bytes: 1 << rng.u32(4..12),
                record_bytes: 1 << rng.u32(3..9),
                min_batch_writes: rng.usize(..3),
                idle_ticks: rng.u32(..2),
            };
            let store = WriteBackStore::open(disk.clone(), limits).unwrap();
            for _ in 0..30 {
                let (view, before) = (store.view().unwrap(), plain.view().unwrap());
                let writes = (0..rng.u8(..8)).map(|_| draw_write(&mut rng)).collect();
                let batch = Batch { writes };
                plain.write(batch.clone()).unwrap();
                match rng.u8(..8) {
                    0 => store.write(batch).unwrap(),
                    _ => store.write_deferred(batch).unwrap(),
                }
                if rng.u8(..4) == 0 {
                    store.tick(rng.bool()).unwrap();
                }
                let key = draw_key(&mut rng);
                assert_eq!(store.get(&key).unwrap(), plain.get(&key).unwrap(), "{seed}");
                assert_eq!(view.get(&key).unwrap(), before.get(&key).unwrap(), "{seed}");
                assert_eq!(rows(&store), rows(&plain), "{seed}");
                assert_eq!(rows(&view), rows(&before), "{seed}");
                let recovered = WriteBackStore::open(disk.clone(), limits).unwrap();
                assert_eq!(rows(&recovered), rows(&plain), "{seed}");
                assert!(store.state().unwrap().cache.count_bytes() <= limits.cache_bytes);
                assert!(log_bytes(&disk) <= limits.log_bytes);
                replays += usize::from(log_bytes(&disk) > 0);
            }
        }
    }
    assert!(replays > 2000, "{replays}");
}

#[test]
fn a_power_loss_keeps_whole_batches_and_all_flushed_ones() {
    for seed in 0..50 {
        let (disk, store) = with_dirty_row();
        store.flush().unwrap();
        let mut states = vec![rows(&store)];
        for number in 0..5 {
            let mut batch = put("a", vec![number]);
            batch.writes.extend(put(vec![number], "new").writes);
            store.write_deferred(batch).unwrap();
            states.push(rows(&store));
        }
        let lost = disk.crash(&mut Rng::with_seed(seed));
        let recovered = WriteBackStore::open(disk, LIMITS).unwrap();
        assert_eq!(rows(&recovered), states[5 - lost]);
    }
}

#[test]
fn consecutive_range_deletions_may_overlap_or_be_empty() {
    for seed in 0..100 {
        let mut rng = Rng::with_seed(seed);
        let (disk, store) = with_dirty_row();
        for key in (0..16).chain(0..16) {
            store.write_deferred(put(vec![key], "v")).unwrap();
        }
        let range = |_| BatchWrite::DeleteRange(draw_key(&mut rng), draw_key(&mut rng));
        let writes = (0..5).map(range).collect();
        store.write_deferred(Batch { writes }).unwrap();
        let recovered = WriteBackStore::open(disk.clone(), LIMITS).unwrap();
        for key in 0..16 {
            let stored = disk.get(&[key]).unwrap();
            assert_eq!(store.get(&[key]).unwrap(), stored, "{seed}");
            assert_eq!(recovered.get(&[key]).unwrap(), stored, "{seed}");
            let is_dirty = store.state().unwrap().cache.dirty_value(&[key]).is_some();
            assert_eq!(is_dirty, stored.is_some(), "{seed}");
        }
    }
}

#[test]
fn the_ring_wraps_around() {
    let (disk, store) = with_dirty_row();
    for number in 0..POSITIONS + 10 {
        store.write_deferred(put("b", number.to_string())).unwrap();
    }
    assert_eq!(disk.get(b"a").unwrap().unwrap(), "3");
    assert_eq!(
        rows(&WriteBackStore::open(disk, LIMITS).unwrap()),
        rows(&store)
    );
}

#[test]
fn plain_writes_leave_a_store_that_older_releases_read() {
    let disk = MapStore::default();
    let store = WriteBackStore::open(disk.clone(), LIMITS).unwrap();
    for value in ["0", "1", "2"] {
        store.write(put("a", value)).unwrap();
        store.tick(true).unwrap();
        assert_eq!(rows(&disk), rows(&store));
    }
}

#[test]
fn older_releases_see_the_new_format_before_any_write_is_deferred() {
    let disk = MapStore::default();
    let store = WriteBackStore::open(disk.clone(), LIMITS).unwrap();
    store.write(put("format", "old")).unwrap();
    store.write_deferred(put("format", "new")).unwrap();
    assert_eq!(disk.get(b"format").unwrap().unwrap(), "new");
}

#[test]
fn an_idle_log_is_written_back_once_there_is_space() {
    let (disk, store) = with_dirty_row();
    for has_space in [true, false, false] {
        store.tick(has_space).unwrap();
        assert_eq!(disk.get(b"a").unwrap().unwrap(), "0");
    }
    store.tick(true).unwrap();
    assert_eq!(disk.get(b"a").unwrap().unwrap(), "3");
    assert_eq!(log_bytes(&disk), 0);
}

#[test]
fn deletes_free_the_log_on_a_full_disk() {
    let (disk, store) = with_dirty_row();
    let writes = vec![BatchWrite::Delete("a".into())];
    store.write(Batch { writes }).unwrap();
    store.tick(false).unwrap();
    assert_eq!(log_bytes(&disk), 0);
}

#[test]
fn a_damaged_or_newer_log_is_refused() {
    let open_with = |change: fn(&mut Vec<u8>)| {
        let (disk, _) = with_dirty_row();
        let mut stored = disk.get(&record::key(1)).unwrap().unwrap().to_vec();
        change(&mut stored);
        disk.write(put(record::key(1), stored)).unwrap();
        WriteBackStore::open(disk, LIMITS).err().unwrap()
    };
    assert!(matches!(open_with(Vec::clear), StateError::Corrupt(_)));
    assert!(matches!(open_with(|it| it.push(0)), StateError::Corrupt(_)));
    let oversized = |it: &mut Vec<u8>| record::push(it, 1, (b"a", Some(&[0; 9000])));
    assert!(matches!(open_with(oversized), StateError::Corrupt(_)));
    assert!(matches!(open_with(|it| it[8] = 7), StateError::Corrupt(_)));
    assert!(matches!(
        open_with(|it| it[0] = 2),
        StateError::Unsupported(_)
    ));
}
