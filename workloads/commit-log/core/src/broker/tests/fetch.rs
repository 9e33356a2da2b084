//! Tests of the broker's Fetch and ListOffsets over compacted logs and large backlogs.

use super::produce::{at, set, write};
use super::*;

/// Writes one batch with a 100-byte record for each key.
pub(super) fn write_keys(lab: &mut Harness, client: ClientId, keys: &[u8], stamp: ProducerStamp) {
    let records = keys.chunks(1).map(|key| NewRecord {
        timestamp: lab.now,
        key: Some(key),
        value: Some(&[b'v'; 100]),
    });
    let batch = build_batch(&records.collect::<Vec<_>>(), stamp);
    assert_eq!(write(lab, client, batch).error, ErrorCode::NONE);
}

pub(super) fn compact(lab: &mut Harness) {
    while let Some((id, first)) = lab.broker.begin_clean(lab.now) {
        let mut next = Some(first);
        while let Some(mut clean) = next {
            let result = clean.run();
            next = lab.broker.end_clean(id, clean, result, lab.now);
        }
    }
}

/// Reads like kafkajs, which advances only by the records it receives. Returns their offsets.
pub(super) fn consume(lab: &mut Harness, client: ClientId, max_bytes: i32) -> Vec<Offset> {
    let mut offsets: Vec<Offset> = Vec::new();
    loop {
        let (from, before) = (offsets.last().map_or(0, |last| last + 1), offsets.len());
        let mut request = fetch(from, 0);
        request.topics[0].partitions[0].max_bytes = max_bytes;
        let mut response = lab.request(client, 12, &request);
        let bytes = response.topics[0].partitions[0].records.take().unwrap();
        let (mut rest, mut next, mut was_empty) = (&bytes[..], from, false);
        while !rest.is_empty() {
            let batch = Batch::parse(rest).unwrap();
            assert!(batch.header.base_offset <= next, "offsets are contiguous");
            assert!(!was_empty || batch.header.count > 0, "kafka-go would panic");
            let records = batch.records().map(|record| record.unwrap().offset);
            offsets.extend(records.filter(|offset| *offset >= from));
            (next, was_empty) = (batch.header.last_offset() + 1, batch.header.count == 0);
            rest = &rest[batch.bytes.len()..];
        }
        if offsets.len() == before {
            return offsets;
        }
    }
}

#[test]
fn a_fetch_of_a_compacted_topic_always_reaches_the_next_record() {
    for is_idempotent in [false, true] {
        let (mut lab, client) = Harness::with_topic();
        set(&mut lab, client, "cleanup.policy", "compact");
        // The first batch keeps its first record and loses its last.
        write_keys(&mut lab, client, b"ab", ProducerStamp::NONE);
        for producer in 0..200 {
            let stamp = ProducerStamp {
                producer,
                epoch: 0,
                sequence: 0,
            };
            write_keys(
                &mut lab,
                client,
                b"b",
                if is_idempotent {
                    stamp
                } else {
                    ProducerStamp::NONE
                },
            );
        }
        compact(&mut lab);
        let all = consume(&mut lab, client, 1 << 20);
        assert!(all.len() < 30, "{all:?}");
        assert_eq!((all.first(), all.last()), (Some(&0), Some(&201)));
        for max_bytes in [1, 100, 500] {
            assert_eq!(consume(&mut lab, client, max_bytes), all);
        }
    }
}

#[test]
fn a_fetch_with_a_backlog_does_not_wait_for_min_bytes() {
    let (mut lab, client) = Harness::with_topic();
    (0..100).for_each(|_| write_keys(&mut lab, client, b"a", ProducerStamp::NONE));
    let mut send = |offset| {
        let mut request = fetch(offset, 500);
        request.min_bytes = 10_000;
        request.topics[0].partitions[0].max_bytes = 10_000;
        lab.send(client, 12, &request);
        let response = lab.next_response::<FetchRequest>(client, 12)?;
        Some(response.topics[0].partitions[0].records.as_ref()?.len())
    };
    let bytes = send(0).unwrap();
    assert!((9800..10_000).contains(&bytes), "three segments: {bytes}");
    assert_eq!(send(90), None, "less than min_bytes is left");
}

#[test]
fn the_max_timestamp_query_ignores_deleted_and_uncommitted_records() {
    let (mut lab, client) = Harness::with_topic();
    for time in [3, 9, 4, 7, 7, 5] {
        write(&mut lab, client, at(time));
    }
    let mut uncommitted = produce("", ProducerStamp::NONE);
    uncommitted.topics[0].partitions[0].records = Some(at(20).into());
    lab.send(client, 9, &uncommitted);
    let (_, partition) = lab.broker.replicas.partition("t", 0).unwrap();
    for (start, expected) in [
        (0, Some((1, 9))),
        (2, Some((3, 7))),
        (5, Some((5, 5))),
        (6, None),
    ] {
        partition.advance_start_offset(start);
        let found = partition.find_max_timestamp().unwrap();
        assert_eq!(found.map(|one| (one.offset, one.timestamp)), expected);
    }
}

#[test]
fn topics_are_described_fetched_and_deleted_by_id() {
    let (mut lab, client) = Harness::with_topic();
    lab.request(client, 9, &produce("a", ProducerStamp::NONE));
    let id = lab.request(client, 10, &MetadataRequest::default()).topics[0].id;
    let metadata = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic { id, name: None }]),
        ..MetadataRequest::default()
    };
    assert_eq!(lab.request(client, 12, &metadata).topics[0].name, "t");
    let mut request = fetch(0, 0);
    request.topics[0].id = id;
    for version in 13..=15 {
        let topic = lab.request(client, version, &request).topics.remove(0);
        assert_eq!(topic.id, id);
        assert_eq!(values(topic.partitions[0].records.as_ref().unwrap()), ["a"]);
    }
    let delete = DeleteTopicsRequest {
        topics: vec![DeleteTopic { name: None, id }],
        ..DeleteTopicsRequest::default()
    };
    let deleted = lab.request(client, 6, &delete).topics.remove(0);
    assert_eq!(
        (deleted.error, deleted.name),
        (ErrorCode::NONE, Some("t".into()))
    );
    let errors = [
        lab.request(client, 6, &delete).topics[0].error,
        lab.request(client, 12, &metadata).topics[0].error,
        lab.request(client, 15, &request).topics[0].partitions[0].error,
    ];
    assert_eq!(errors, [ErrorCode::UNKNOWN_TOPIC_ID; 3]);
}

#[test]
fn a_leader_epoch_ends_where_the_next_begins_and_fences_other_epochs() {
    let (mut lab, _) = Harness::with_topic();
    let [first, second, own] = [2, 1, 0].map(|records| {
        lab = lab.restart();
        for _ in 0..records {
            lab.succeed(&produce("a", ProducerStamp::NONE));
        }
        lab.succeed(&metadata_of("t")).topics[0].partitions[0].leader_epoch
    });
    for (epoch, expected) in [
        (first, (first, 2)),
        (second, (second, 3)),
        (own, (own, 3)),
        (own + 1, (-1, -1)),
    ] {
        let found = &lab.succeed(&end_of_epoch(-1, epoch)).topics[0].partitions[0];
        assert_eq!((found.epoch, found.end), expected);
    }
    for (epoch, expected) in [
        (own - 1, ErrorCode::FENCED_LEADER_EPOCH),
        (own, ErrorCode::NONE),
        (own + 1, ErrorCode::UNKNOWN_LEADER_EPOCH),
    ] {
        let read = edited(fetch(0, 0), |it| {
            it.topics[0].partitions[0].leader_epoch = epoch
        });
        let list = edited(list_offsets(0), |it| {
            it.topics[0].partitions[0].leader_epoch = epoch
        });
        assert_eq!(
            [
                error_of(&lab.call(12, &read)),
                lab.error(&list),
                lab.error(&end_of_epoch(epoch, own))
            ],
            [expected; 3]
        );
    }
}

#[test]
fn a_fetch_waits_only_below_min_bytes_and_without_an_error() {
    let (mut lab, client) = Harness::with_topic();
    let bytes = produce::at(3).len() as i32;
    produce::write(&mut lab, client, produce::at(3));
    for (offset, min_bytes, session, expected) in [
        (0, bytes, 0, Some(ErrorCode::NONE)),
        (0, bytes + 1, 0, None),
        (2, 1, 0, Some(ErrorCode::OFFSET_OUT_OF_RANGE)),
        (0, 1, 1, Some(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)),
    ] {
        let client = lab.begin(
            12,
            &FetchRequest {
                min_bytes,
                session,
                ..fetch(offset, 1000)
            },
        );
        assert_eq!(
            lab.next_response::<FetchRequest>(client, 12)
                .as_ref()
                .map(error_of),
            expected
        );
    }
}

#[test]
fn only_the_first_batch_of_a_fetch_may_exceed_its_limits() {
    let (mut lab, _) = Harness::with_topic();
    let batch = produce::at(3);
    for index in [0, 0, 1, 1] {
        lab.succeed(&ProduceRequest::single("t", index, batch.clone(), 100));
    }
    let size = batch.len() as i32;
    for (total, max_bytes, expected) in [
        (1, 1000, [1, 0]),
        (1000, size, [1, 1]),
        (3 * size - 1, 1000, [2, 0]),
        (3 * size, 1000, [2, 1]),
    ] {
        let mut request = edited(fetch(0, 0), |it| it.max_bytes = total);
        request.topics[0].partitions = [0, 1]
            .map(|index| FetchPartition {
                index,
                max_bytes,
                ..Default::default()
            })
            .into();
        let found = lab.call(12, &request).topics.remove(0).partitions;
        assert_eq!(
            [0, 1].map(|at| values(found[at].records.as_ref().unwrap()).len()),
            expected
        );
    }
}
