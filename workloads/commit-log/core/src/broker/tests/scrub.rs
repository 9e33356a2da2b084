//! Scrubbing finds corruption in data that no client has read.

use std::path::PathBuf;

use super::*;

impl Lab {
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
    fn segments(&self) -> Vec<PathBuf> {
        let topics = self.disk.list(Path::new("topics")).unwrap();
        let folder = Path::new("topics").join(&topics[0]).join("0");
        let names = self.disk.list(&folder).unwrap().into_iter();
        let segments = names.filter(|name| name.ends_with(".log"));
        segments.map(|name| folder.join(name)).collect()
    }
}

/// A topic whose first partition has several segments, and their total size.
fn with_segments() -> (Lab, ClientId, u64) {
    let (mut lab, client) = Lab::with_topic();
    for number in 0..60 {
        let text = format!("{number:500}");
        lab.ask(client, 9, &produce(&text, Stamp::NONE));
    }
    let (_, partition) = lab.broker.partition("t", 0).unwrap();
    let bytes = partition.log().unwrap().bytes();
    assert!(lab.segments().len() > 5);
    (lab, client, bytes)
}

#[test]
fn a_flipped_bit_is_found_before_anybody_reads_it_and_nothing_is_cut() {
    let (mut lab, client, bytes) = with_segments();
    assert_eq!(lab.scrub(), (bytes, false));
    assert_eq!(lab.scrub(), (0, false), "it was only just verified");
    let segments = lab.segments();
    let sizes = |lab: &Lab| {
        let sizes = segments.iter().map(|one| lab.disk.size(one).unwrap());
        sizes.collect::<Vec<_>>()
    };
    let before = sizes(&lab);
    assert!(lab.disk.flip(&segments[3], 700, 5));
    assert_eq!(lab.fetch(client, 59).error, ErrorCode::NONE);
    lab.wait(Lab::settings().scrub_every + 1);
    let (verified, is_damaged) = lab.scrub();
    assert!(is_damaged && verified < bytes, "{verified}");
    let faults = lab.broker.faults();
    let faults: Vec<_> = faults
        .map(|(_, index, why)| (index, why.to_string()))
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
fn a_sector_that_cannot_be_read_takes_the_partition_out_of_use() {
    let (mut lab, client, _) = with_segments();
    let segments = lab.segments();
    assert!(lab.disk.spoil(&segments[3], 700));
    assert_eq!(lab.fetch(client, 59).error, ErrorCode::NONE);
    assert!(lab.scrub().1);
    assert_eq!(lab.fetch(client, 59).error, ErrorCode::KAFKA_STORAGE_ERROR);
}

#[test]
fn what_goes_while_it_is_verified_is_no_damage() {
    let (mut lab, _, bytes) = with_segments();
    let (id, mut scrub) = lab.broker.begin_scrub(lab.now).unwrap();
    let (_, partition) = lab.broker.partition("t", 0).unwrap();
    let all = partition.log().unwrap().end();
    partition.start_at(all / 2);
    scrub.run();
    assert_eq!(scrub.bytes(), 0, "the file is gone");
    let found = lab.broker.end_scrub(id, &scrub, lab.now);
    assert!(found.is_none(), "{found:?}");
    let (verified, is_damaged) = lab.scrub();
    assert!(!is_damaged && (1..bytes).contains(&verified));
}
