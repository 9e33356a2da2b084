//! Tests that reads of cold data and segment rolls leave the disk to jobs.

use super::*;

/// A broker with three old segments, and the job of a fetch from the first.
fn with_cold_fetch() -> (Harness, [ClientId; 2], ReadJob) {
    let (mut lab, writer) = Harness::with_topic();
    for _ in 0..3 {
        lab.request(writer, 9, &produce(&"a".repeat(3000), ProducerStamp::NONE));
    }
    lab.advance(25_000);
    let reader = lab.broker.connect();
    lab.send(reader, 12, &fetch(0, 0));
    let job = lab.broker.begin_read(lab.now).unwrap();
    (lab, [writer, reader], job)
}

#[test]
fn a_stalled_read_blocks_neither_producers_nor_reads_of_the_tail() {
    let (mut lab, [writer, reader], mut job) = with_cold_fetch();
    lab.request(writer, 9, &produce("b", ProducerStamp::NONE));
    lab.send(writer, 12, &fetch(3, 0));
    assert!(lab.broker.begin_read(lab.now).is_none());
    assert!(lab.next_response::<FetchRequest>(writer, 12).is_some());
    assert_eq!(lab.next_response::<FetchRequest>(reader, 12), None);
    job.run();
    lab.broker.end_read(job, lab.now);
    let read = lab.next_response::<FetchRequest>(reader, 12).unwrap();
    assert_eq!(
        values(read.topics[0].partitions[0].records.as_ref().unwrap()).len(),
        3
    );
}

#[test]
fn a_segment_deleted_during_a_read_is_not_corruption() {
    let (mut lab, [_, reader], mut job) = with_cold_fetch();
    lab.broker
        .replicas
        .partition("t", 0)
        .unwrap()
        .1
        .advance_start_offset(2);
    job.run();
    lab.broker.end_read(job, lab.now);
    let read = lab.next_response::<FetchRequest>(reader, 12).unwrap();
    assert_eq!(
        read.topics[0].partitions[0].error,
        ErrorCode::OFFSET_OUT_OF_RANGE
    );
    assert_eq!(lab.broker.offline_replicas().count(), 0);
}

#[test]
fn a_cold_response_ends_at_four_mebibytes_unless_min_bytes_is_larger() {
    let (old, _) = Harness::with_topic();
    let settings = Settings {
        max_fetch_bytes: 16 << 20,
        ..Harness::settings()
    };
    let mut lab = Harness::with(&old.disk, &old.disk, settings, old.now);
    let client = lab.broker.connect();
    for _ in 0..7 {
        lab.request(
            client,
            9,
            &produce(&"a".repeat(1_000_000), ProducerStamp::NONE),
        );
    }
    let mut small = produce("b", ProducerStamp::NONE);
    small.topics[0].partitions[0].index = 1;
    lab.request(client, 9, &small);
    let counts = |lab: &mut Harness, min_bytes, second_offset| {
        let mut request = FetchRequest {
            min_bytes,
            max_bytes: 16 << 20,
            ..fetch(0, 0)
        };
        request.topics[0].partitions = [(0, 0), (1, second_offset)]
            .map(|(index, offset)| FetchPartition {
                index,
                offset,
                max_bytes: 16 << 20,
                ..FetchPartition::default()
            })
            .into();
        let found = lab.request(client, 12, &request).topics.remove(0);
        [0, 1].map(|index| values(found.partitions[index].records.as_ref().unwrap()).len())
    };
    assert_eq!(counts(&mut lab, 1, 0), [7, 1], "recent data");
    lab.advance(25_000);
    assert_eq!(
        counts(&mut lab, 1, 0),
        [4, 0],
        "a full response reads no more cold data"
    );
    assert_eq!(counts(&mut lab, 8 << 20, 0), [7, 1]);
    lab.request(client, 9, &small);
    assert_eq!(
        counts(&mut lab, 1, 1),
        [4, 1],
        "recent data still joins a full response"
    );
}

#[test]
fn a_roll_syncs_nothing_until_the_flush() {
    let (mut lab, client) = Harness::with_topic();
    lab.disk.fail_syncs(1);
    for _ in 0..3 {
        lab.send(client, 9, &produce(&"a".repeat(3000), ProducerStamp::NONE));
    }
    assert_eq!(lab.broker.offline_replicas().count(), 0);
    lab.flush();
    let response = lab.next_response::<ProduceRequest>(client, 9).unwrap();
    assert_eq!(outcome(&response).0, ErrorCode::KAFKA_STORAGE_ERROR);
}
