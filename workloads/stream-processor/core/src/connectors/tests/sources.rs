//! Start offsets, watermarks and bad records.

use quorate_kafka::{NewRecord, ProducerStamp, build_batch};
use quorate_stream_sql::Value;

use super::fixture::{Fixture, values};
use crate::connectors::SourceWatermark::{At, Idle};
use crate::connectors::{Connectors, Halt};

const EARLIEST: &str = "'scan.startup.mode' = 'earliest-offset'";

/// A table of numbers, each of which is also its own event time.
fn numbers(options: &str) -> Fixture {
    Fixture::new(&format!(
        "CREATE TABLE input (n BIGINT, t AS TO_TIMESTAMP_LTZ(n, 3), WATERMARK FOR t AS t)
         WITH ('connector' = 'kafka', 'topic' = 'in', 'format' = 'json', {options});
         CREATE TABLE sink (n BIGINT) WITH ('connector' = 'blackhole');
         INSERT INTO sink SELECT COUNT(n) FROM TABLE(TUMBLE(TABLE input, DESCRIPTOR(t), INTERVAL '1' SECOND))
         GROUP BY window_start, window_end;"
    ))
}

/// Appends one batch.
fn append(test: &mut Fixture, partition: i32, numbers: &[i64]) {
    let texts: Vec<_> = numbers
        .iter()
        .map(|n| (*n, format!(r#"{{"n":{n}}}"#)))
        .collect();
    let records: Vec<_> = texts
        .iter()
        .map(|(n, text)| NewRecord {
            timestamp: *n,
            key: None,
            value: Some(text.as_bytes()),
        })
        .collect();
    test.kafka
        .append_batch("in", partition, build_batch(&records, ProducerStamp::NONE));
}

fn read(test: &mut Fixture, source: &mut Connectors) -> Vec<i64> {
    let mut numbers: Vec<_> = test
        .read(source, 7000)
        .iter()
        .map(|row| row[0].as_int().unwrap())
        .collect();
    numbers.sort_unstable();
    numbers
}

#[test]
fn flink_32828_a_partition_that_delivers_first_after_a_restore_makes_no_row_late() {
    let mut test = numbers(EARLIEST);
    append(&mut test, 0, &[10]);
    append(&mut test, 1, &[20]);
    let mut source = test.start(None);
    read(&mut test, &mut source);
    let checkpoint = test.snapshot(&mut source, 1);
    append(&mut test, 0, &[9000]);
    let mut source = test.start(Some(&checkpoint));
    assert_eq!(source.watermark(0), At(i64::MIN));
    assert_eq!(read(&mut test, &mut source), [9000]);
    assert_eq!(source.watermark(0), At(20));
}

#[test]
fn flink_35886_a_partition_with_a_backlog_or_without_a_leader_is_never_idle() {
    let mut test = numbers(&format!("{EARLIEST}, 'scan.watermark.idle-timeout' = '1s'"));
    append(&mut test, 0, &[10, 11]);
    append(&mut test, 1, &[9000, 9001]);
    let mut source = test.start(None);
    for expected in [i64::MIN, i64::MIN, 10, 9000] {
        test.run(&mut source, 10_000);
        assert_eq!(source.watermark(0), At(expected));
        source.read(1, test.now).unwrap();
    }
    test.run(&mut source, 3000);
    assert_eq!(source.watermark(0), Idle(9001));
    assert_eq!(source.status().idle_watermark, Some((9001, "in/1".into())));
    (0..3).for_each(|broker| test.kafka.stop_broker(broker));
    test.run(&mut source, 10_000);
    assert_eq!(source.watermark(0), At(11));
    assert!(source.status().errors[0].contains("cannot read topic in"));
    test.kafka.start_broker(2);
    read(&mut test, &mut source);
    assert_eq!(
        (source.watermark(0), source.status().errors),
        (Idle(9001), vec![])
    );
}

#[test]
fn the_startup_mode_applies_once_and_added_partitions_are_read_from_their_start() {
    for (options, expected) in [
        (EARLIEST, &[1, 2, 3][..]),
        ("'scan.startup.mode' = 'latest-offset'", &[]),
        (
            "'scan.startup.mode' = 'timestamp', 'scan.startup.timestamp-millis' = '3'",
            &[3],
        ),
    ] {
        let mut test = numbers(options);
        append(&mut test, 0, &[1]);
        append(&mut test, 1, &[2, 3]);
        let mut source = test.start(None);
        assert_eq!(read(&mut test, &mut source), expected);
        let checkpoint = test.snapshot(&mut source, 1);
        test.kafka.create_topic("in", 3);
        append(&mut test, 2, &[0]);
        append(&mut test, 0, &[4]);
        for mut source in [source, test.start(Some(&checkpoint))] {
            assert_eq!(read(&mut test, &mut source), [0, 4]);
        }
    }
}

#[test]
fn only_completed_checkpoints_are_committed_to_the_group() {
    let mut test =
        numbers("'properties.group.id' = 'g', 'properties.auto.offset.reset' = 'earliest'");
    let mut source = test.start(None);
    for epoch in [1, 2] {
        append(&mut test, 0, &[epoch as i64]);
        read(&mut test, &mut source);
        test.snapshot(&mut source, epoch);
    }
    source.checkpoint_completed(1);
    test.run(&mut source, 200);
    let mut other = test.start(None);
    assert_eq!(read(&mut test, &mut other), [2]);
}

#[test]
fn a_bounded_source_resumes_inside_a_batch_and_keeps_its_end() {
    let mut test = numbers(&format!(
        "{EARLIEST}, 'scan.bounded.mode' = 'latest-offset'"
    ));
    append(&mut test, 0, &[1, 2, 3]);
    let mut source = test.start(None);
    test.run(&mut source, 500);
    source.read(1, 0).unwrap();
    assert_eq!(source.status().lag_records, 2);
    let checkpoint = test.snapshot(&mut source, 1);
    append(&mut test, 0, &[4]);
    let mut source = test.start(Some(&checkpoint));
    assert!(!source.is_finished(0));
    assert_eq!(read(&mut test, &mut source), [2, 3]);
    assert!(source.is_finished(0));
}

#[test]
fn an_edit_can_bound_a_running_source() {
    let mut test = numbers(EARLIEST);
    append(&mut test, 0, &[1]);
    let mut source = test.start(None);
    read(&mut test, &mut source);
    let checkpoint = test.snapshot(&mut source, 1);
    append(&mut test, 0, &[2]);
    test.sql = numbers(&format!(
        "{EARLIEST}, 'scan.bounded.mode' = 'latest-offset'"
    ))
    .sql;
    let mut source = test.start(Some(&checkpoint));
    assert_eq!(read(&mut test, &mut source), [2]);
    assert!(source.is_finished(0));
}

#[test]
fn a_source_leaves_an_isolated_leader_for_good() {
    let mut test = numbers(EARLIEST);
    let mut source = test.start(None);
    read(&mut test, &mut source);
    test.kafka.isolate_broker(0);
    append(&mut test, 0, &[1]);
    assert_eq!(test.read(&mut source, 12_000), [[Value::Int(1)]]);
    for n in 2..30 {
        append(&mut test, 0, &[n]);
        assert_eq!(test.read(&mut source, 1000), [[Value::Int(n)]]);
    }
}

#[test]
fn a_bad_or_deleted_record_pauses_the_source_until_there_is_a_dead_letter_topic() {
    let large = vec![b'x'; 1_000_000];
    for (value, letter) in [
        (&b"oops"[..], r#""value":"oops""#),
        (b"\xff", r#""valueBase64":"/w==""#),
        (b"{}", "the event time is NULL"),
        (&large, r#""truncated":true"#),
        (b"deleted", "before offset 2 were deleted"),
    ] {
        let mut test = numbers(EARLIEST);
        append(&mut test, 1, &[1]);
        let mut source = test.start(None);
        assert_eq!(read(&mut test, &mut source), [1]);
        test.kafka.append("in", 1, None, Some(value), 0);
        append(&mut test, 1, &[2]);
        if value == b"deleted" {
            test.kafka.delete_records("in", 1, 2);
        }
        assert!(read(&mut test, &mut source).is_empty());
        assert!(
            source
                .halt()
                .unwrap()
                .to_string()
                .contains("topic in, partition 1, offset 1")
        );
        let checkpoint = test.snapshot(&mut source, 1);
        (test.config.dead_letter_topic, test.config.exactly_once) = (Some("dead".into()), false);
        let mut source = test.start(Some(&checkpoint));
        assert_eq!(read(&mut test, &mut source), [2]);
        let letters = values(&test.kafka, "dead");
        assert!(
            matches!(&letters[..], [one] if one.contains(letter) && one.contains(r#""offset":1"#)),
            "{letters:?}"
        );
        assert_eq!(source.status().undecodable_records, 1);
    }
}

#[test]
fn a_missing_topic_is_awaited_and_a_replaced_one_stops_the_job() {
    let mut test = numbers(EARLIEST);
    test.kafka.delete_topic("in");
    let mut source = test.start(None);
    read(&mut test, &mut source);
    assert_eq!(source.status().awaited_topic.as_deref(), Some("in"));
    test.kafka.create_topic("in", 1);
    append(&mut test, 0, &[1]);
    assert_eq!(read(&mut test, &mut source), [1]);
    let checkpoint = test.snapshot(&mut source, 1);
    test.kafka.delete_topic("in");
    test.kafka.create_topic("in", 1);
    append(&mut test, 0, &[2, 3]);
    let mut source = test.start(Some(&checkpoint));
    assert!(read(&mut test, &mut source).is_empty());
    assert!(matches!(source.halt(), Some(Halt::TopicReplaced(_))));
}

#[test]
fn datagen_keeps_its_rate_and_repeats_its_rows_after_a_restore() {
    let mut test = Fixture::new(
        "CREATE TABLE input (n BIGINT, s STRING) WITH ('connector' = 'datagen', 'rows-per-second' = '10', 'number-of-rows' = '25');
         CREATE TABLE sink (n BIGINT, s STRING) WITH ('connector' = 'blackhole');
         INSERT INTO sink SELECT * FROM input;",
    );
    let mut source = test.start(None);
    assert_eq!(test.read(&mut source, 1000).len(), 10);
    let checkpoint = test.snapshot(&mut source, 1);
    let rest = test.read(&mut source, 3000);
    assert!(rest.len() == 15 && rest[0] != rest[1] && source.is_finished(0));
    let mut source = test.start(Some(&checkpoint));
    assert_eq!(test.read(&mut source, 3000), rest);
}
