//! Tests that Kafka topic and broker configs take effect.

use super::fetch::{compact, consume, write_keys};
use super::produce::{at, set, write};
use super::*;

const HOUR: Millis = 3_600_000;

fn setting(name: &str, value: &str) -> ConfigEntry {
    ConfigEntry {
        name: name.into(),
        value: Some(value.into()),
    }
}

fn create(lab: &mut Harness, client: ClientId, settings: Vec<ConfigEntry>) -> CreatedTopic {
    let topic = NewTopic {
        name: "new".into(),
        partitions: 1,
        replicas: 1,
        settings,
        ..NewTopic::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        ..CreateTopicsRequest::default()
    };
    lab.request(client, 6, &request).topics.remove(0)
}

/// A compacted topic with two records of one key, written an hour after the epoch.
fn compacted(name: &str, value: &str) -> (Harness, ClientId) {
    let (mut lab, client) = Harness::with_topic();
    set(&mut lab, client, "cleanup.policy", "compact");
    set(&mut lab, client, name, value);
    lab.advance(HOUR);
    (0..2).for_each(|_| write_keys(&mut lab, client, b"a", ProducerStamp::NONE));
    (lab, client)
}

fn records_after(lab: &mut Harness, client: ClientId, time: Millis) -> usize {
    lab.advance(time);
    compact(lab);
    consume(lab, client, 1 << 20).len()
}

#[test]
fn ordinary_topic_configs_are_accepted_and_reported() {
    let (mut lab, client) = Harness::with_topic();
    let configs = [
        ("cleanup.policy", "compact"),
        ("compression.type", "zstd"),
        ("flush.messages", "1000"),
        ("flush.ms", "1000"),
        ("leader.replication.throttled.replicas", "0:1,1:2"),
        ("max.compaction.lag.ms", "5000"),
        ("min.cleanable.dirty.ratio", "0.01"),
        ("min.compaction.lag.ms", "1000"),
        ("preallocate", "true"),
        ("segment.ms", "100"),
    ];
    let settings = configs.map(|(name, value)| setting(name, value));
    let created = create(&mut lab, client, settings.to_vec());
    let own = created.settings.unwrap().into_iter();
    let own = own.filter(|one| one.source == ConfigSource::TOPIC);
    let own = own.map(|one| setting(&one.name, &one.value.unwrap()));
    assert_eq!(own.collect::<Vec<_>>(), settings);
}

#[test]
fn segment_ms_and_max_compaction_lag_get_a_small_topic_compacted() {
    for name in ["segment.ms", "max.compaction.lag.ms"] {
        let (mut lab, client) = compacted(name, "60000");
        assert_eq!(records_after(&mut lab, client, 40_000), 2, "{name}");
        assert_eq!(records_after(&mut lab, client, 40_000), 1, "{name}");
    }
}

#[test]
fn min_compaction_lag_keeps_superseded_records() {
    let (mut lab, client) = compacted("min.compaction.lag.ms", "60000");
    (0..98).for_each(|_| write_keys(&mut lab, client, b"a", ProducerStamp::NONE));
    assert_eq!(records_after(&mut lab, client, 40_000), 100);
    assert!(records_after(&mut lab, client, 40_000) < 30);
}

#[test]
fn the_dirty_ratio_decides_when_compaction_starts() {
    let (mut lab, client) = compacted("segment.ms", "1000");
    (0..10).for_each(|key| write_keys(&mut lab, client, &[key], ProducerStamp::NONE));
    assert_eq!(records_after(&mut lab, client, HOUR), 11);
    write_keys(&mut lab, client, &[0, 0], ProducerStamp::NONE);
    assert_eq!(records_after(&mut lab, client, HOUR), 13);
    set(&mut lab, client, "min.cleanable.dirty.ratio", "0.01");
    assert_eq!(records_after(&mut lab, client, 0), 11);
}

#[test]
fn timestamps_outside_the_allowed_range_are_rejected() {
    let (mut lab, client) = Harness::with_topic();
    lab.advance(10 * HOUR);
    let accepts = |lab: &mut Harness, batch| match write(lab, client, batch).error {
        ErrorCode::NONE => true,
        ErrorCode::INVALID_TIMESTAMP => false,
        other => panic!("{other}"),
    };
    assert!(accepts(&mut lab, at(0)) && accepts(&mut lab, at(11 * HOUR)));
    let ahead = at(11 * HOUR + 1);
    assert!(!accepts(&mut lab, ahead.clone()));
    assert!(!accepts(
        &mut lab,
        Batch::parse(&ahead).unwrap().with_max_timestamp(-1)
    ));
    // The machine was suspended for an hour.
    lab.broker.set_clock_skew(HOUR);
    assert!(accepts(&mut lab, ahead));
    set(
        &mut lab,
        client,
        "message.timestamp.after.max.ms",
        "36000000",
    );
    set(&mut lab, client, "message.timestamp.before.max.ms", "1000");
    assert!(accepts(&mut lab, at(20 * HOUR)) && !accepts(&mut lab, at(9 * HOUR)));
    set(&mut lab, client, "message.timestamp.type", "LogAppendTime");
    assert!(accepts(&mut lab, at(99 * HOUR)));
}

#[test]
fn max_message_bytes_cannot_exceed_the_largest_request() {
    let (mut lab, client) = Harness::with_topic();
    let bytes = |bytes: usize| vec![setting("max.message.bytes", &bytes.to_string())];
    let refused = create(&mut lab, client, bytes(5 << 20));
    assert!(refused.message.unwrap().contains("maxRequestBytes"));
    let mut alter = AlterConfigsRequest::default();
    alter.resources.push(AlterConfigsResource {
        kind: ResourceKind::TOPIC,
        name: "t".into(),
        settings: bytes(5 << 20),
    });
    assert_eq!(
        lab.request(client, 2, &alter).resources[0].error,
        ErrorCode::INVALID_CONFIG
    );
    assert_eq!(
        create(&mut lab, client, bytes(3 << 20)).error,
        ErrorCode::NONE
    );
}

#[test]
fn auto_creation_can_be_switched_off_and_is_reported() {
    let (mut lab, client) = Harness::with_topic();
    lab.broker.settings.auto_create_topics = false;
    let request = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic::named("new")]),
        ..MetadataRequest::default()
    };
    assert_eq!(
        lab.request(client, 9, &request).topics[0].error,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
    assert_eq!(create(&mut lab, client, vec![]).error, ErrorCode::NONE);
    let names = [
        "auto.create.topics.enable",
        "default.replication.factor",
        "log.segment.bytes",
    ];
    let broker = DescribeConfigsResource {
        kind: ResourceKind::BROKER,
        name: "7".into(),
        settings: Some(names.map(Into::into).into()),
    };
    let request = DescribeConfigsRequest {
        resources: vec![broker],
        ..DescribeConfigsRequest::default()
    };
    let described = lab
        .request(client, 4, &request)
        .resources
        .remove(0)
        .settings;
    let values: Vec<_> = described.into_iter().filter_map(|one| one.value).collect();
    assert_eq!(values, ["false", "1", "4000"]);
}
