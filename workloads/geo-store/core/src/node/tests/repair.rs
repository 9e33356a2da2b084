//! What anti-entropy reads and sends after an absence that outlasts the hints.

use super::*;
use crate::node::Counters;

const OLD_KEYS: usize = 100;
const OLD_VALUE_BYTES: usize = 10_000;
const OLD_BYTES: u64 = (OLD_KEYS * OLD_VALUE_BYTES) as u64;
const MISSED_KEYS: usize = 50;
/// More than the rows of the missed keys, and less than one old value.
const MISSED_BYTES: u64 = 4000;

impl Cluster {
    /// Two regions with old data in every leaf and some pruned tombstones. Deltas are then lost.
    fn with_old_data() -> Self {
        let mut cluster = Self::two_regions();
        cluster.set_keys(0, "old", OLD_KEYS, &"v".repeat(OLD_VALUE_BYTES));
        cluster.write(0, WriteLevel::One, set("v"));
        cluster.write(0, WriteLevel::One, Delete);
        cluster.wait(6000);
        assert_eq!(cluster.status(0).replica.tombstones, 0);
        cluster.is_lost = |_, message| matches!(message, Message::Deltas(_));
        cluster
    }

    fn write_key(&mut self, at: usize, key: &str, operation: Operation) {
        let request = Request {
            command: command(key, [operation]),
            write: WriteLevel::One,
            ..request(Describe)
        };
        self.send(at, request).0.unwrap();
        self.wait(0);
    }

    fn set_keys(&mut self, at: usize, prefix: &str, count: usize, value: &str) {
        for number in 0..count {
            self.write_key(at, &format!("{prefix}{number}"), set(value));
        }
    }

    /// Isolates member 1 while member 0 writes.
    fn miss_writes(&mut self) {
        self.isolated = vec![1];
        self.set_keys(0, "missed", MISSED_KEYS, "v");
    }

    /// Ends the isolation, checks that the members converge, and returns their counters.
    #[track_caller]
    fn heal(&mut self) -> [Counters; 2] {
        self.isolated.clear();
        self.wait(2500);
        let [a, b] = [0, 1].map(|at| &self.nodes[at].0.replica);
        assert_eq!(a.version(0), b.version(0));
        assert_eq!(a.stats().keys, b.stats().keys);
        assert!(self.status(1).repair.is_none());
        [0, 1].map(|at| self.status(at).counters)
    }
}

#[track_caller]
fn assert_only_missed_rows(receiver: Counters, sender: Counters) {
    assert!(
        (1..MISSED_BYTES).contains(&receiver.anti_entropy_bytes),
        "{receiver:?}"
    );
    assert_eq!(receiver.anti_entropy_full_transfers, 0);
    assert!(sender.anti_entropy_read_bytes < MISSED_BYTES, "{sender:?}");
}

#[test]
fn only_the_missed_rows_are_read_and_sent_in_both_directions_even_after_restarts() {
    for restarted in [&[][..], &[0], &[1], &[0, 1]] {
        let mut cluster = Cluster::with_old_data();
        cluster.miss_writes();
        cluster.set_keys(1, "other", MISSED_KEYS, "v");
        cluster.write_key(0, "old1", Delete);
        cluster.write_key(1, "old2", set("v"));
        restarted.iter().for_each(|at| cluster.restart(*at));
        let [a, b] = cluster.heal();
        assert_only_missed_rows(a, b);
        assert_only_missed_rows(b, a);
    }
}

#[test]
fn the_hourly_verification_waits_until_a_returning_member_has_caught_up() {
    let mut cluster = Cluster::with_old_data();
    cluster.miss_writes();
    cluster.wait(1000);
    cluster.now.monotonic += Duration::from_hours(2);
    let [a, b] = cluster.heal();
    assert_only_missed_rows(b, a);
    assert_eq!((a.anti_entropy_exchanges, a.anti_entropy_bytes), (1, 0));
}

#[test]
fn changes_beyond_the_change_log_are_found_by_a_scan_in_bounded_pages() {
    let mut cluster = Cluster::with_old_data();
    cluster.nodes[0].0.config.replica.change_log_bytes = 256;
    cluster.restart(0);
    cluster.wait(1000);
    cluster.miss_writes();
    cluster.isolated.clear();
    let mut pages = 0;
    while cluster.status(1).counters.anti_entropy_exchanges == 0 {
        cluster.advance();
        pages = cluster.status(1).repair.map_or(pages, |it| it.pages);
    }
    let [a, b] = cluster.heal();
    assert!(a.anti_entropy_read_bytes > OLD_BYTES);
    assert!(b.anti_entropy_bytes < MISSED_BYTES);
    assert!(pages >= 3, "{pages}");
}

#[test]
fn an_old_disk_loses_a_key_whose_tombstone_is_pruned_before_it_adopts_a_version() {
    for restarts_source in [false, true] {
        let mut cluster = Cluster::with_old_data();
        let old_disk = MapStore::default();
        let mut batch = quorate_store::Batch::default();
        let mut copy = |key: &[u8], value: &[u8]| {
            let [key, value] = [key, value].map(Bytes::copy_from_slice);
            batch
                .writes
                .push(quorate_store::BatchWrite::Put(key, value));
            true
        };
        quorate_store::Read::scan(&cluster.nodes[1].1, &[], &[0xff; 8], &mut copy).unwrap();
        old_disk.write(batch).unwrap();
        cluster.write_key(0, "old1", Delete);
        cluster.wait(6000);
        assert_eq!(cluster.status(0).replica.tombstones, 0);
        if restarts_source {
            cluster.restart(0);
        }
        cluster.nodes[1].1 = old_disk;
        cluster.restart(1);
        let [_, b] = cluster.heal();
        assert_eq!(b.anti_entropy_full_transfers, 1);
        assert!(b.anti_entropy_bytes < OLD_BYTES / 2, "one of four leaves");
    }
}

#[test]
fn a_copy_of_one_large_collection_continues_after_its_source_was_silent() {
    let mut cluster = Cluster::two_regions();
    cluster.write(0, WriteLevel::One, add_many(20_000));
    cluster.wait(1000);
    let stored = cluster.status(0).replica.stored_bytes;
    cluster.erase(1);
    while cluster
        .status(1)
        .repair
        .is_none_or(|it| it.bytes < stored / 2)
    {
        cluster.advance();
    }
    cluster.isolated = vec![1];
    cluster.wait(20_000);
    assert_eq!(cluster.status(1).loading_partitions, 1);
    let [_, b] = cluster.heal();
    assert_eq!(b.anti_entropy_full_transfers, 1);
    assert!(b.anti_entropy_bytes < stored * 5 / 4, "{b:?} of {stored}");
}

#[test]
fn adjacent_leaves_are_requested_as_one_range() {
    let mut cluster = Cluster::with_old_data();
    cluster.miss_writes();
    cluster.isolated.clear();
    cluster.is_lost = |_, it| matches!(it, Message::Deltas(_) | Message::PageRequest(_));
    cluster.wait(2500);
    let ranges =
        cluster
            .lost
            .iter()
            .find_map(|bytes| match message::decode(bytes.clone())?.message? {
                Message::PageRequest(request) => Some(request.ranges.len()),
                _ => None,
            });
    assert_eq!(ranges, Some(1));
}

#[test]
fn a_request_is_repeated_only_to_a_connected_source() {
    for is_connected in [true, false] {
        let mut cluster = Cluster::start();
        cluster.is_lost = |_, it| matches!(it, Message::Deltas(_) | Message::TreeRequest(_));
        cluster.write(0, WriteLevel::One, set("v"));
        while cluster.nodes[2].0.state(0).exchange.is_none() {
            cluster.advance();
        }
        if !is_connected {
            cluster.isolated = vec![0];
            cluster.wait(0);
            cluster.step(2, Input::Disconnected(cluster.id(0)));
        }
        cluster.lost.clear();
        cluster.wait(1500);
        let mut lost = cluster.lost.iter().cloned().filter_map(message::decode);
        let is_repeated =
            lost.any(|it| it.ordinal == 2 && matches!(it.message, Some(Message::TreeRequest(_))));
        assert_eq!(is_repeated, is_connected);
    }
}
