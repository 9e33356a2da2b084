//! Tests of the broker's Produce handling: validation, acknowledgement and timestamps.

use super::*;

const DAY: Millis = 24 * 3600 * 1000;

pub(super) fn set(lab: &mut Harness, client: ClientId, name: &str, value: &str) {
    let setting = AlterConfigOp {
        name: name.into(),
        operation: AlterConfigOp::SET,
        value: Some(value.into()),
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![IncrementalAlterResource {
            kind: ResourceKind::TOPIC,
            name: "t".into(),
            settings: vec![setting],
        }],
        validate_only: false,
    };
    let response = lab.request(client, 1, &request);
    assert_eq!(response.resources[0].error, ErrorCode::NONE);
}

pub(super) fn at(timestamp: Millis) -> Vec<u8> {
    let record = NewRecord {
        timestamp,
        key: None,
        value: Some(b"a"),
    };
    build_batch(&[record], ProducerStamp::NONE)
}

pub(super) fn write(lab: &mut Harness, client: ClientId, batch: Vec<u8>) -> ProducedPartition {
    let mut request = produce("", ProducerStamp::NONE);
    request.topics[0].partitions[0].records = Some(batch.into());
    let mut response = lab.request(client, 9, &request);
    response.topics.remove(0).partitions.remove(0)
}

#[test]
fn flush_messages_decides_whether_acks_wait_for_fsync() {
    let (mut lab, client) = Harness::with_topic();
    set(&mut lab, client, "flush.messages", &i64::MAX.to_string());
    lab.send(client, 9, &produce("a", ProducerStamp::NONE));
    let response = lab.next_response::<ProduceRequest>(client, 9).unwrap();
    assert_eq!(outcome(&response), (ErrorCode::NONE, 0));
    assert_eq!(values(&lab.fetch(client, 0).records.unwrap()), ["a"]);
    let flushed = |lab: &mut Harness| {
        let (_, partition) = lab.broker.replicas.partition("t", 0).unwrap();
        partition.log().unwrap().flushed()
    };
    assert_eq!(flushed(&mut lab), 0);

    set(&mut lab, client, "flush.messages", "1");
    assert_eq!(flushed(&mut lab), 1);
    lab.send(client, 9, &produce("b", ProducerStamp::NONE));
    assert_eq!(lab.next_response::<ProduceRequest>(client, 9), None);
}

#[test]
fn log_append_time_overrides_record_timestamps() {
    let (mut lab, client) = Harness::with_topic();
    lab.advance(500);
    assert_eq!(write(&mut lab, client, at(3)).append_time, -1);
    set(&mut lab, client, "message.timestamp.type", "LogAppendTime");
    assert_eq!(write(&mut lab, client, at(3)).append_time, 500);
    let times = [0, 1].map(|offset| {
        let read = lab.fetch(client, offset).records.unwrap();
        let record = Batch::parse(&read).unwrap().records().next();
        record.unwrap().unwrap().timestamp
    });
    assert_eq!(times, [3, 500]);
}

#[test]
fn a_batch_without_a_timestamp_gets_normal_retention() {
    let (mut lab, client) = Harness::with_topic();
    set(&mut lab, client, "retention.ms", &DAY.to_string());
    lab.advance(10 * DAY);
    let headless = Batch::parse(&at(lab.now)).unwrap().with_max_timestamp(-1);
    for (offset, batch) in (0..).zip([headless, at(-1)]) {
        assert_eq!(write(&mut lab, client, batch).base_offset, offset);
        lab.advance(DAY / 2);
        assert_eq!(lab.fetch(client, offset).error, ErrorCode::NONE);
        lab.advance(DAY);
        assert_eq!(
            lab.fetch(client, offset).error,
            ErrorCode::OFFSET_OUT_OF_RANGE
        );
    }
}

#[test]
fn retention_rolls_a_slowly_filling_segment() {
    let (mut lab, client) = Harness::with_topic();
    set(&mut lab, client, "retention.ms", &DAY.to_string());
    for _ in 0..6 {
        let batch = at(lab.now);
        write(&mut lab, client, batch);
        lab.advance(DAY / 2);
    }
    assert_eq!(lab.fetch(client, 0).error, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert_eq!(lab.fetch(client, 4).error, ErrorCode::NONE);
}

#[test]
fn a_batch_that_no_consumer_could_read_is_refused() {
    let (mut lab, client) = Harness::with_topic();
    // An unknown codec, a record longer than its batch, and a wrong offset delta.
    for (position, byte) in [(22, 7), (61, 100), (64, 2)] {
        let mut bytes = at(3);
        bytes[position] = byte;
        let header = quorate_kafka::BatchHeader::read(&bytes).unwrap();
        let bytes = &bytes[..];
        let sealed = Batch { header, bytes }.with_max_timestamp(3);
        let error = write(&mut lab, client, sealed).error;
        assert_eq!(error, ErrorCode::INVALID_RECORD, "byte {position}");
    }
}

#[test]
fn duplicates_are_dropped_and_fetches_respect_the_budget() {
    let (mut lab, client) = Harness::with_topic();
    (0..10).for_each(|_| drop(write(&mut lab, client, at(3))));
    let request = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic::named("t"); 50]),
        ..MetadataRequest::default()
    };
    assert_eq!(lab.request(client, 9, &request).topics.len(), 1);
    let mut request = fetch(0, 0);
    request.topics = vec![request.topics[0].clone(); 50];
    let topics = lab.request(client, 12, &request).topics;
    assert_eq!(topics.iter().flat_map(|one| &one.partitions).count(), 1);

    lab.broker.set_fetch_budget(10);
    let mut read = || values(&lab.fetch(client, 0).records.unwrap()).len();
    assert_eq!([read(), read()], [1, 0]);
}

#[test]
fn list_offsets_finds_the_max_timestamp_and_rejects_duplicates() {
    let (mut lab, client) = Harness::with_topic();
    let newest = |lab: &mut Harness| {
        let requested = ListOffsetsPartition {
            timestamp: ListOffsetsPartition::MAX_TIMESTAMP,
            ..ListOffsetsPartition::default()
        };
        let topic = ListOffsetsTopic {
            name: "t".into(),
            partitions: vec![requested; 2],
        };
        let request = ListOffsetsRequest {
            topics: vec![topic],
            ..ListOffsetsRequest::default()
        };
        let found = lab.request(client, 7, &request).topics.remove(0).partitions;
        assert_eq!(found[1].error, ErrorCode::INVALID_REQUEST);
        (found[0].offset, found[0].timestamp)
    };
    assert_eq!(newest(&mut lab), (-1, -1));
    for time in [3, 9, 4] {
        write(&mut lab, client, at(time));
    }
    assert_eq!(newest(&mut lab), (1, 9));
}

#[test]
fn a_failed_acks0_produce_closes_the_connection_and_is_counted() {
    let (mut lab, client) = Harness::with_topic();
    let send = |lab: &mut Harness, index| {
        let mut request = produce("a", ProducerStamp::NONE);
        request.acks = 0;
        // The failing partition is not the first of the request.
        let mut second = request.topics[0].partitions[0].clone();
        second.index = index;
        request.topics[0].partitions.push(second);
        let frame = Bytes::from(encode_request(5, 9, "me", &request).concat()).slice(4..);
        let error = match lab.broker.request(client, frame, lab.now) {
            Ok(()) => None,
            Err(BadRequest::Acks0Failed(error)) => Some(error),
            Err(other) => panic!("{other}"),
        };
        assert!(lab.broker.take_responses().is_empty());
        let produced = lab.broker.take_produce_outcomes();
        assert_eq!(produced.len(), 1);
        (error, produced[0].is_served)
    };
    assert_eq!(
        send(&mut lab, 9),
        (Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION), true)
    );
    assert_eq!(send(&mut lab, 1), (None, true));
    lab.broker.replicas.partition("t", 1).unwrap().1.resign();
    assert_eq!(
        send(&mut lab, 1),
        (Some(ErrorCode::NOT_LEADER_OR_FOLLOWER), false)
    );
}

#[test]
fn a_produce_needs_valid_acks_and_one_intact_batch_within_the_size_limit() {
    let (mut lab, client) = Harness::with_topic();
    set(
        &mut lab,
        client,
        "max.message.bytes",
        &at(3).len().to_string(),
    );
    #[rustfmt::skip]
    let cases: &[(Edit<Vec<u8>>, _)] = &[
        (|_| (), ErrorCode::NONE),
        (|it| it.extend(at(3)), ErrorCode::INVALID_RECORD),
        // The magic byte, and the checksum.
        (|it| it[16] = 1, ErrorCode::INVALID_RECORD),
        (|it| it[17] ^= 1, ErrorCode::CORRUPT_MESSAGE),
    ];
    for (edit, expected) in cases {
        let result = write(&mut lab, client, edited(at(3), edit));
        assert_eq!((result.error, result.record_errors), (*expected, vec![]));
    }
    assert_eq!(
        lab.error(&produce("ab", ProducerStamp::NONE)),
        ErrorCode::MESSAGE_TOO_LARGE
    );
    assert_eq!(
        lab.error(&edited(produce("a", ProducerStamp::NONE), |it| it.acks = 2)),
        ErrorCode::INVALID_REQUIRED_ACKS
    );
}

#[test]
fn timestamp_limits_allow_for_the_skew_of_the_wall_clock() {
    let (mut lab, client) = Harness::with_topic();
    for name in [
        "message.timestamp.before.max.ms",
        "message.timestamp.after.max.ms",
    ] {
        set(&mut lab, client, name, "10");
    }
    lab.advance(100);
    for (skew, first, last) in [(0, 90, 110), (5, 90, 115), (-5, 85, 110)] {
        lab.broker.set_clock_skew(skew);
        let accepted = [-1, first - 1, first, last, last + 1]
            .map(|time| write(&mut lab, client, at(time)).error == ErrorCode::NONE);
        assert_eq!(accepted, [true, false, true, true, false]);
    }
}

#[test]
fn producer_ids_are_taken_from_one_block() {
    let mut lab = Harness::new();
    assert_eq!(
        [(); 3].map(|()| lab.succeed(&InitProducerIdRequest::default()).producer),
        [0, 1, 2]
    );
}
