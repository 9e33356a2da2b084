//! Tests of the options and errors of the APIs that describe and alter configs.

use super::*;

const TOPIC: i8 = ResourceKind::TOPIC;
const BROKER: i8 = ResourceKind::BROKER;
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

pub(super) fn describe(kind: i8, name: &str) -> DescribeConfigsRequest {
    DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            kind,
            name: name.into(),
            settings: None,
        }],
        ..Default::default()
    }
}

pub(super) fn alter(
    kind: i8,
    name: &str,
    operation: i8,
    settings: &str,
) -> IncrementalAlterConfigsRequest {
    let settings = entries(settings)
        .into_iter()
        .map(|ConfigEntry { name, value }| AlterConfigOp {
            name,
            operation,
            value,
        });
    IncrementalAlterConfigsRequest {
        resources: vec![IncrementalAlterResource {
            kind,
            name: name.into(),
            settings: settings.collect(),
        }],
        validate_only: false,
    }
}

fn config(lab: &mut Harness, mut request: DescribeConfigsRequest, name: &str) -> DescribedConfig {
    request.resources[0].settings = Some(words(name));
    let mut found = lab.succeed(&request).resources.remove(0).settings;
    assert_eq!(found.len(), 1);
    found.remove(0)
}

#[test]
fn only_ordinary_topics_can_be_altered() {
    let (mut lab, _) = Harness::with_groups();
    #[rustfmt::skip]
    let cases = [
        (TOPIC, "u", [ErrorCode::UNKNOWN_TOPIC_OR_PARTITION; 3]),
        (TOPIC, "__consumer_offsets", [ErrorCode::NONE, ErrorCode::POLICY_VIOLATION, ErrorCode::POLICY_VIOLATION]),
        (BROKER, "7", [ErrorCode::NONE, ErrorCode::POLICY_VIOLATION, ErrorCode::NONE]),
        (BROKER, "", [ErrorCode::NONE, ErrorCode::POLICY_VIOLATION, ErrorCode::NONE]),
        (BROKER, "8", [ErrorCode::INVALID_REQUEST, ErrorCode::POLICY_VIOLATION, ErrorCode::NONE]),
        (0, "t", [ErrorCode::INVALID_REQUEST; 3]),
    ];
    for (kind, name, expected) in cases {
        let [set, delete] =
            [SET, DELETE].map(|it| lab.error(&alter(kind, name, it, "retention.ms=1")));
        assert_eq!(
            [lab.error(&describe(kind, name)), set, delete],
            expected,
            "{name}"
        );
    }
}

#[test]
fn a_config_is_described_with_its_type_source_and_synonyms() {
    let (mut lab, _) = Harness::with_topic();
    lab.succeed(&alter(TOPIC, "t", SET, "compression.type=lz4"));
    #[rustfmt::skip]
    let cases = [
        ("cleanup.policy", ConfigType::LIST, vec![(ConfigSource::DEFAULT, "delete")]),
        ("segment.bytes", ConfigType::NUMBER, vec![(ConfigSource::BROKER, "4000")]),
        ("compression.type", ConfigType::TEXT, vec![(ConfigSource::TOPIC, "lz4"), (ConfigSource::DEFAULT, "producer")]),
    ];
    for (name, kind, sources) in cases {
        let plain = config(&mut lab, describe(TOPIC, "t"), name);
        assert_eq!(
            (plain.value_kind, plain.source, plain.synonyms.len()),
            (kind, sources[0].0, 0)
        );
        let full = config(
            &mut lab,
            edited(describe(TOPIC, "t"), |it| it.include_synonyms = true),
            name,
        );
        assert_eq!(
            Vec::from_iter(
                full.synonyms
                    .iter()
                    .map(|it| (it.source, it.value.as_deref().unwrap()))
            ),
            sources
        );
    }
    for entry in
        entries("log.segment.bytes=4000 offsets.retention.minutes=10080 min.insync.replicas=1")
    {
        assert_eq!(
            config(&mut lab, describe(BROKER, "7"), &entry.name).value,
            entry.value
        );
    }
}

#[test]
fn append_and_subtract_edit_only_lists() {
    let (mut lab, _) = Harness::with_topic();
    let name = "leader.replication.throttled.replicas";
    for (operation, value, expected) in [
        (APPEND, "0:7", "0:7"),
        (APPEND, "0:7,1:7", "0:7,1:7"),
        (SUBTRACT, "0:7", "1:7"),
    ] {
        lab.succeed(&alter(TOPIC, "t", operation, &format!("{name}={value}")));
        assert_eq!(
            config(&mut lab, describe(TOPIC, "t"), name).value.unwrap(),
            expected
        );
    }
    assert_eq!(
        lab.error(&alter(TOPIC, "t", APPEND, "retention.bytes=-1")),
        ErrorCode::INVALID_CONFIG
    );
    let unknown = alter(TOPIC, "t", 4, &format!("{name}=1:7"));
    assert_eq!(lab.error(&unknown), ErrorCode::INVALID_REQUEST);
}

#[test]
fn values_are_checked_at_their_bounds_and_against_each_other() {
    #[rustfmt::skip]
    let cases = [
        ("segment.bytes=", "1024", "1023"),
        ("min.insync.replicas=", "1", "0"),
        ("min.cleanable.dirty.ratio=", "1", "1.01"),
        ("leader.replication.throttled.replicas=", "*", "0:x"),
        ("leader.replication.throttled.replicas=", "0:1", "x:1"),
        ("cleanup.policy=compact min.compaction.lag.ms=5 max.compaction.lag.ms=", "5", "4"),
        ("flush.messages=9223372036854775807 flush.ms=", "9223372036854775807", "1"),
        ("flush.ms=1 flush.messages=", "2", "9223372036854775807"),
    ];
    for (prefix, valid, invalid) in cases {
        let (mut lab, _) = Harness::with_topic();
        let found = [valid, invalid]
            .map(|value| lab.error(&alter(TOPIC, "t", SET, &format!("{prefix}{value}"))));
        assert_eq!(
            found,
            [ErrorCode::NONE, ErrorCode::INVALID_CONFIG],
            "{prefix}"
        );
    }
}

#[test]
fn min_isr_is_capped_and_returns_to_the_default_when_configs_are_replaced() {
    let mut lab = Harness::with_peers(&[&[7, 8, 9]]);
    for (settings, expected) in [
        ("min.insync.replicas=1", 1),
        ("min.insync.replicas=4", 3),
        ("", 2),
    ] {
        let resources = vec![AlterConfigsResource {
            kind: TOPIC,
            name: "t".into(),
            settings: entries(settings),
        }];
        lab.succeed(&AlterConfigsRequest {
            resources,
            validate_only: false,
        });
        assert_eq!(lab.broker.cluster_metadata().topics["t"].min_isr, expected);
    }
}
