//! Produce: validation, acknowledgement and timestamps.

use super::*;

const DAY: Millis = 24 * 3600 * 1000;

pub(super) fn set(lab: &mut Lab, client: ClientId, name: &str, value: &str) {
    let setting = ChangedSetting {
        name: name.into(),
        how: ChangedSetting::SET,
        value: Some(value.into()),
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![ChangedResource {
            kind: ResourceKind::TOPIC,
            name: "t".into(),
            settings: vec![setting],
        }],
        only_validates: false,
    };
    let answer = lab.ask(client, 1, &request);
    assert_eq!(answer.resources[0].error, ErrorCode::NONE);
}

pub(super) fn at(timestamp: Millis) -> Vec<u8> {
    let record = NewRecord {
        timestamp,
        key: None,
        value: Some(b"a"),
    };
    batch_of(&[record], Stamp::NONE)
}

pub(super) fn write(lab: &mut Lab, client: ClientId, batch: Vec<u8>) -> ProducedPartition {
    let mut request = produce("", Stamp::NONE);
    request.topics[0].partitions[0].records = Some(batch.into());
    let mut answer = lab.ask(client, 9, &request);
    answer.topics.remove(0).partitions.remove(0)
}

#[test]
fn an_unflushed_topic_waits_for_no_disk_until_it_is_told_to() {
    let (mut lab, client) = Lab::with_topic();
    set(&mut lab, client, "flush.messages", &i64::MAX.to_string());
    lab.send(client, 9, &produce("a", Stamp::NONE));
    let answer = lab.answer::<ProduceRequest>(client, 9).unwrap();
    assert_eq!(outcome(&answer), (ErrorCode::NONE, 0));
    assert_eq!(values(&lab.fetch(client, 0).records.unwrap()), ["a"]);
    let flushed = |lab: &mut Lab| {
        let (_, partition) = lab.broker.partition("t", 0).unwrap();
        partition.log().unwrap().flushed()
    };
    assert_eq!(flushed(&mut lab), 0);

    set(&mut lab, client, "flush.messages", "1");
    assert_eq!(flushed(&mut lab), 1);
    lab.send(client, 9, &produce("b", Stamp::NONE));
    assert_eq!(lab.answer::<ProduceRequest>(client, 9), None);
}

#[test]
fn records_get_the_time_of_the_broker_where_that_is_asked_for() {
    let (mut lab, client) = Lab::with_topic();
    lab.wait(500);
    assert_eq!(write(&mut lab, client, at(3)).append_time, -1);
    set(&mut lab, client, "message.timestamp.type", "LogAppendTime");
    assert_eq!(write(&mut lab, client, at(3)).append_time, 500);
    let times = [0, 1].map(|offset| {
        let read = lab.fetch(client, offset).records.unwrap();
        let record = Batch::first(&read).unwrap().records().next();
        record.unwrap().unwrap().timestamp
    });
    assert_eq!(times, [3, 500]);
}

#[test]
fn a_batch_that_tells_no_time_is_kept_as_long_as_any() {
    let (mut lab, client) = Lab::with_topic();
    set(&mut lab, client, "retention.ms", &DAY.to_string());
    lab.wait(10 * DAY);
    let headless = Batch::first(&at(lab.now)).unwrap().with_newest(-1);
    for (offset, batch) in (0..).zip([headless, at(-1)]) {
        assert_eq!(write(&mut lab, client, batch).base_offset, offset);
        lab.wait(DAY / 2);
        assert_eq!(lab.fetch(client, offset).error, ErrorCode::NONE);
        lab.wait(DAY);
        assert_eq!(
            lab.fetch(client, offset).error,
            ErrorCode::OFFSET_OUT_OF_RANGE
        );
    }
}

#[test]
fn old_records_go_though_new_ones_trickle_into_their_segment() {
    let (mut lab, client) = Lab::with_topic();
    set(&mut lab, client, "retention.ms", &DAY.to_string());
    for _ in 0..6 {
        let batch = at(lab.now);
        write(&mut lab, client, batch);
        lab.wait(DAY / 2);
    }
    assert_eq!(lab.fetch(client, 0).error, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert_eq!(lab.fetch(client, 4).error, ErrorCode::NONE);
}

#[test]
fn a_batch_that_no_consumer_could_read_is_refused() {
    let (mut lab, client) = Lab::with_topic();
    // An unknown codec, a record longer than its batch, and a wrong offset delta.
    for (place, byte) in [(22, 7), (61, 100), (64, 2)] {
        let mut bytes = at(3);
        bytes[place] = byte;
        let head = quorate_kafka::BatchHead::read(&bytes).unwrap();
        let bytes = &bytes[..];
        let sealed = Batch { head, bytes }.with_newest(3);
        let error = write(&mut lab, client, sealed).error;
        assert_eq!(error, ErrorCode::INVALID_RECORD, "byte {place}");
    }
}

#[test]
fn what_is_asked_for_again_and_again_is_told_once_and_within_the_room() {
    let (mut lab, client) = Lab::with_topic();
    (0..10).for_each(|_| drop(write(&mut lab, client, at(3))));
    let request = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic::named("t"); 50]),
        ..MetadataRequest::default()
    };
    assert_eq!(lab.ask(client, 9, &request).topics.len(), 1);
    let mut request = fetch(0, 0);
    request.topics = vec![request.topics[0].clone(); 50];
    let topics = lab.ask(client, 12, &request).topics;
    assert_eq!(topics.iter().flat_map(|one| &one.partitions).count(), 1);

    lab.broker.set_room(10);
    let mut read = || values(&lab.fetch(client, 0).records.unwrap()).len();
    assert_eq!([read(), read()], [1, 0]);
}

#[test]
fn the_newest_record_is_found_wherever_it_is_and_once() {
    let (mut lab, client) = Lab::with_topic();
    let newest = |lab: &mut Lab| {
        let asked = ListOffsetsPartition {
            timestamp: ListOffsetsPartition::NEWEST,
            ..ListOffsetsPartition::default()
        };
        let topic = ListOffsetsTopic {
            name: "t".into(),
            partitions: vec![asked; 2],
        };
        let request = ListOffsetsRequest {
            topics: vec![topic],
            ..ListOffsetsRequest::default()
        };
        let found = lab.ask(client, 7, &request).topics.remove(0).partitions;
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
    let (mut lab, client) = Lab::with_topic();
    let send = |lab: &mut Lab, index| {
        let mut request = produce("a", Stamp::NONE);
        request.acks = 0;
        // The failing partition is not the first of the request.
        let mut second = request.topics[0].partitions[0].clone();
        second.index = index;
        request.topics[0].partitions.push(second);
        let frame = Bytes::from(call(5, 9, "me", &request).concat()).slice(4..);
        let error = match lab.broker.request(client, frame, lab.now) {
            Ok(()) => None,
            Err(BadRequest::Acks0Failed(error)) => Some(error),
            Err(other) => panic!("{other}"),
        };
        assert!(lab.broker.answers().is_empty());
        let produced = lab.broker.produced();
        assert_eq!(produced.len(), 1);
        (error, produced[0].is_served)
    };
    assert_eq!(
        send(&mut lab, 9),
        (Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION), true)
    );
    assert_eq!(send(&mut lab, 1), (None, true));
    lab.broker.partition("t", 1).unwrap().1.resign();
    assert_eq!(
        send(&mut lab, 1),
        (Some(ErrorCode::NOT_LEADER_OR_FOLLOWER), false)
    );
}
