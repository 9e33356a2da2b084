//! Tests that the broker's background checksum verification (scrubbing) finds corruption in data that no client has read.

use std::path::PathBuf;

use super::*;

impl Harness {
    /// Runs all due scrubs. Returns the bytes verified and whether corruption was found.
    fn scrub(&mut self) -> (u64, bool) {
        let mut verified = 0;
        while let Some((id, mut scrub)) = self.broker.begin_scrub(self.now) {
            scrub.run();
            verified += scrub.bytes();
            if self.broker.end_scrub(id, &scrub, self.now).is_some() {
                return (verified, true);
            }
        }
        (verified, false)
    }

    /// The segments of the first partition.
    pub(super) fn segments(&self) -> Vec<PathBuf> {
        let topics = self.disk.list(Path::new("topics")).unwrap();
        let folder = Path::new("topics").join(&topics[0]).join("0");
        let names = self.disk.list(&folder).unwrap().into_iter();
        let segments = names.filter(|name| name.ends_with(".log"));
        segments.map(|name| folder.join(name)).collect()
    }
}

/// A topic whose first partition has several segments, and their total size.
pub(super) fn with_segments() -> (Harness, ClientId, u64) {
    let (mut lab, client) = Harness::with_topic();
    for number in 0..60 {
        let text = format!("{number:500}");
        lab.request(client, 9, &produce(&text, ProducerStamp::NONE));
    }
    let (_, partition) = lab.broker.replicas.partition("t", 0).unwrap();
    let bytes = partition.log().unwrap().bytes();
    assert!(lab.segments().len() > 5);
    (lab, client, bytes)
}

#[test]
fn a_scrub_finds_a_flipped_bit_and_truncates_nothing() {
    let (mut lab, client, bytes) = with_segments();
    assert_eq!(lab.scrub(), (bytes, false));
    assert_eq!(lab.scrub(), (0, false), "it was only just verified");
    let segments = lab.segments();
    let sizes = |lab: &Harness| {
        let sizes = segments.iter().map(|one| lab.disk.size(one).unwrap());
        sizes.collect::<Vec<_>>()
    };
    let before = sizes(&lab);
    assert!(lab.disk.flip(&segments[3], 700, 5));
    assert_eq!(lab.fetch(client, 59).error, ErrorCode::NONE);
    lab.advance(Harness::settings().scrub_interval + 1);
    let (verified, is_damaged) = lab.scrub();
    assert!(is_damaged && verified < bytes, "{verified}");
    let faults = lab.broker.offline_replicas();
    let faults: Vec<_> = faults
        .map(|(_, index, reason)| (index, reason.to_string()))
        .collect();
    let file = segments[3].display().to_string();
    assert!(
        faults.len() == 1 && faults[0].1.contains(&file),
        "{faults:?}"
    );
    assert_eq!(sizes(&lab), before, "a corrupt log is left untouched");
    assert_eq!(lab.fetch(client, 59).error, ErrorCode::KAFKA_STORAGE_ERROR);
}

#[test]
fn an_unreadable_sector_takes_the_partition_offline() {
    let (mut lab, client, _) = with_segments();
    let segments = lab.segments();
    assert!(lab.disk.mark_bad_sector(&segments[3], 700));
    assert_eq!(lab.fetch(client, 59).error, ErrorCode::NONE);
    assert!(lab.scrub().1);
    assert_eq!(lab.fetch(client, 59).error, ErrorCode::KAFKA_STORAGE_ERROR);
}

#[test]
fn a_segment_deleted_during_a_scrub_is_not_corruption() {
    let (mut lab, _, bytes) = with_segments();
    let (id, mut scrub) = lab.broker.begin_scrub(lab.now).unwrap();
    let (_, partition) = lab.broker.replicas.partition("t", 0).unwrap();
    let all = partition.log().unwrap().end_offset();
    partition.advance_start_offset(all / 2);
    scrub.run();
    assert_eq!(scrub.bytes(), 0, "the file is gone");
    let found = lab.broker.end_scrub(id, &scrub, lab.now);
    assert!(found.is_none(), "{found:?}");
    let (verified, is_damaged) = lab.scrub();
    assert!(!is_damaged && (1..bytes).contains(&verified));
}

#[test]
fn a_scrub_gets_past_damage_in_a_deleted_batch() {
    let (mut lab, ..) = with_segments();
    assert!(lab.disk.flip(&lab.segments()[0], 100, 5));
    let (_, partition) = lab.broker.replicas.partition("t", 0).unwrap();
    partition.advance_start_offset(1);
    let mut next = 0;
    while let Some(mut scrub) = partition.begin_scrub(next, 0) {
        scrub.run();
        let before = std::mem::replace(&mut next, partition.end_scrub(&scrub, 0).unwrap());
        assert!(next > before);
    }
    assert_eq!(next, 60);
}

#[test]
fn a_scrub_ends_although_its_partition_keeps_growing() {
    let (mut lab, client, _) = with_segments();
    let segments = lab.segments().len();
    let mut steps = 0;
    while let Some((id, mut scrub)) = lab.broker.begin_scrub(lab.now) {
        scrub.run();
        lab.broker.end_scrub(id, &scrub, lab.now);
        lab.request(client, 9, &produce("a", ProducerStamp::NONE));
        steps += 1;
        assert!(steps <= segments);
    }
}
