//! The broker's handlers for Kafka's DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. Broker configs are read-only:
//! they come from the CommitLog spec.

use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, Request};

use super::outcome::{rejected, timed_out};
use crate::broker::{Broker, Outcomes};
use crate::clients::RequestContext;
use crate::cluster::{AlterTopic, Command, Outcome, Topic};
use crate::dedup::dedup_by_key;
use crate::settings::{DEFAULT_REPLICATION_FACTOR, TopicSettings};
use crate::transaction_coordinator::MAX_TRANSACTION_TIMEOUT_MS;
use crate::{Millis, internal_topics, offsets_topic};

/// An error code with its message.
type ApiError = (ErrorCode, String);
/// The validated change of one resource; `None` if there is nothing to do.
type Alteration = Result<Option<AlterTopic>, ApiError>;

/// The configs of list type.
const LIST_CONFIGS: [&str; 3] = [
    "cleanup.policy",
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];
/// Topic configs, and the broker configs that hold their defaults.
const BROKER_DEFAULTS: [(&str, &str); 16] = [
    ("cleanup.policy", "log.cleanup.policy"),
    ("compression.type", "compression.type"),
    ("delete.retention.ms", "log.cleaner.delete.retention.ms"),
    ("flush.messages", "log.flush.interval.messages"),
    ("max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"),
    ("max.message.bytes", "message.max.bytes"),
    (
        "message.timestamp.after.max.ms",
        "log.message.timestamp.after.max.ms",
    ),
    (
        "message.timestamp.before.max.ms",
        "log.message.timestamp.before.max.ms",
    ),
    ("message.timestamp.type", "log.message.timestamp.type"),
    (
        "min.cleanable.dirty.ratio",
        "log.cleaner.min.cleanable.ratio",
    ),
    ("min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms"),
    ("retention.bytes", "log.retention.bytes"),
    ("retention.ms", "log.retention.ms"),
    ("segment.bytes", "log.segment.bytes"),
    ("segment.ms", "log.roll.ms"),
    (
        "unclean.leader.election.enable",
        "unclean.leader.election.enable",
    ),
];
/// The one topic config that the controller also interprets.
const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// Handles DescribeConfigs.
pub fn describe_configs(
    broker: &Broker,
    request: DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    let resources = dedup_by_key(request.resources, |requested| {
        (requested.kind, requested.name.clone())
    });
    let resources = resources.into_iter().map(|requested| {
        let found = match requested.kind {
            ResourceKind::TOPIC => settings_of_topic(broker, &requested.name),
            ResourceKind::BROKER => settings_of_broker(broker, &requested.name),
            _ => Err(unknown_kind()),
        };
        let (mut settings, refused) = match found {
            Ok(settings) => (settings, None),
            Err(refused) => (Vec::new(), Some(refused)),
        };
        if let Some(wanted) = &requested.settings {
            settings.retain(|setting| wanted.contains(&setting.name));
        }
        if !request.include_synonyms {
            settings.iter_mut().for_each(|one| one.synonyms.clear());
        }
        let (error, message) = refused.map_or_else(Default::default, error_fields);
        DescribedResource {
            error,
            message,
            kind: requested.kind,
            name: requested.name,
            settings,
        }
    });
    DescribeConfigsResponse {
        throttle_ms: 0,
        resources: resources.collect(),
    }
}

/// Handles IncrementalAlterConfigs.
pub fn incremental_alter_configs(
    broker: &mut Broker,
    request: IncrementalAlterConfigsRequest,
    call: &RequestContext,
    now: Millis,
) -> Option<AlterConfigsResponse> {
    let wanted = request.resources.into_iter().map(|resource| {
        // No dynamic broker config exists, so deleting one succeeds. `kafka-reassign-partitions.sh --verify` does that.
        if resource.kind == ResourceKind::BROKER
            && resource
                .settings
                .iter()
                .all(|one| one.operation == AlterConfigOp::DELETE)
        {
            return (resource.kind, resource.name, Ok(None));
        }
        let known = alterable(broker, resource.kind, &resource.name);
        let altered = known.and_then(|topic| incremental_alter(broker, topic, resource.settings));
        (resource.kind, resource.name, altered.map(Some))
    });
    let wanted = wanted.collect();
    alter::<IncrementalAlterConfigsRequest>(broker, call, wanted, request.validate_only, now);
    None
}

/// Handles AlterConfigs, which replaces all configs of a topic.
pub fn alter_configs(
    broker: &mut Broker,
    request: AlterConfigsRequest,
    call: &RequestContext,
    now: Millis,
) -> Option<AlterConfigsResponse> {
    let wanted = request.resources.into_iter().map(|resource| {
        let known = alterable(broker, resource.kind, &resource.name);
        let altered =
            known.and_then(|topic| validate_alter(broker, topic, resource.settings, true));
        (resource.kind, resource.name, altered.map(Some))
    });
    let wanted = wanted.collect();
    alter::<AlterConfigsRequest>(broker, call, wanted, request.validate_only, now);
    None
}

fn settings_of_topic(broker: &Broker, name: &str) -> Result<Vec<DescribedConfig>, ApiError> {
    let topic = broker
        .cluster_metadata()
        .topics
        .get(name)
        .ok_or_else(no_topic)?;
    // Stored configs were validated, so this fails only on a build older than the one that stored them.
    let effective = broker.settings.topic.with_overrides(&topic.settings);
    let effective = effective.map_err(|reason| (ErrorCode::INVALID_CONFIG, reason))?;
    let defaults = broker.settings.topic.entries().into_iter();
    let defaults = defaults.zip(TopicSettings::default().entries());
    let settings = effective.entries().into_iter().zip(defaults);
    let settings = settings.map(|((name, value), ((_, broker_value), (_, default_value)))| {
        let broker_source = match broker_value == default_value {
            true => ConfigSource::DEFAULT,
            false => ConfigSource::BROKER,
        };
        let is_own = topic.settings.iter().any(|own| own.name == name);
        let own = is_own.then_some((ConfigSource::TOPIC, value.clone()));
        let sources = own.into_iter().chain([(broker_source, broker_value)]);
        let synonyms = sources.map(|(source, value)| ConfigSynonym {
            name: name.to_owned(),
            value: Some(value),
            source,
        });
        DescribedConfig {
            source: if is_own {
                ConfigSource::TOPIC
            } else {
                broker_source
            },
            synonyms: synonyms.collect(),
            ..described(name, value)
        }
    });
    Ok(settings.collect())
}

/// The effective configs, for a CreateTopics response.
pub fn created_settings(broker: &Broker, name: &str) -> Vec<CreatedTopicConfig> {
    let settings = settings_of_topic(broker, name)
        .unwrap_or_default()
        .into_iter();
    let settings = settings.map(|setting| CreatedTopicConfig {
        name: setting.name,
        value: setting.value,
        is_read_only: setting.is_read_only,
        source: setting.source,
        is_sensitive: setting.is_sensitive,
    });
    settings.collect()
}

fn settings_of_broker(broker: &Broker, name: &str) -> Result<Vec<DescribedConfig>, ApiError> {
    let own = &broker.settings;
    if !name.is_empty() && name != own.broker.to_string() {
        let reason = format!(
            "this is broker {}; a broker describes only its own configs",
            own.broker
        );
        return Err((ErrorCode::INVALID_REQUEST, reason));
    }
    let external = broker
        .external_address()
        .map(|one| format!(",EXTERNAL://{}:{}", one.host, one.port));
    let listener = format!(
        "PLAINTEXT://{}:{}{}",
        own.host,
        own.port,
        external.unwrap_or_default()
    );
    let replicas = DEFAULT_REPLICATION_FACTOR.min(own.brokers);
    let settings = [
        ("advertised.listeners", listener),
        (
            "auto.create.topics.enable",
            own.auto_create_topics.to_string(),
        ),
        ("auto.leader.rebalance.enable", "true".into()),
        ("default.replication.factor", replicas.to_string()),
        ("delete.topic.enable", "true".into()),
        ("fetch.max.bytes", own.max_fetch_bytes.to_string()),
        (
            "group.initial.rebalance.delay.ms",
            own.initial_rebalance_delay.to_string(),
        ),
        (
            MIN_INSYNC_REPLICAS,
            own.topic.min_isr.min(replicas).to_string(),
        ),
        ("node.id", own.broker.to_string()),
        (
            "offsets.retention.minutes",
            (own.offsets_retention / 60_000).to_string(),
        ),
        ("offsets.topic.replication.factor", replicas.to_string()),
        (
            "socket.request.max.bytes",
            own.max_request_bytes.to_string(),
        ),
        (
            "transaction.max.timeout.ms",
            MAX_TRANSACTION_TIMEOUT_MS.to_string(),
        ),
        ("broker.id", own.broker.to_string()),
        ("broker.rack", own.zone.clone()),
        ("num.partitions", own.partitions.to_string()),
        (
            "offsets.topic.num.partitions",
            offsets_topic::PARTITIONS.to_string(),
        ),
    ];
    let defaults = own.topic.entries().into_iter().filter_map(|(name, value)| {
        let (_, of_broker) = BROKER_DEFAULTS.iter().find(|one| one.0 == name)?;
        Some((*of_broker, value))
    });
    let settings = settings.into_iter().chain(defaults);
    let settings = settings.map(|(name, value)| DescribedConfig {
        is_read_only: true,
        source: ConfigSource::BROKER,
        ..described(name, value)
    });
    Ok(settings.collect())
}

/// Rejects a new `max.message.bytes` that no request could carry. Stored values are not checked: the limit may have been lowered.
pub fn check_max_message_bytes(broker: &Broker, new: &[ConfigEntry]) -> Result<(), ApiError> {
    let max = broker.settings.max_request_bytes;
    let named = new.iter().filter(|one| one.name == "max.message.bytes");
    let mut values = named.filter_map(|one| one.value.as_ref()?.parse::<usize>().ok());
    values.find(|bytes| *bytes > max).map_or(Ok(()), |bytes| {
        let reason = format!("max.message.bytes={bytes} exceeds the largest request, {max} bytes: raise spec.limits.maxRequestBytes first");
        Err((ErrorCode::INVALID_CONFIG, reason))
    })
}

fn alterable<'b>(broker: &'b Broker, kind: i8, name: &str) -> Result<&'b Topic, ApiError> {
    match kind {
        ResourceKind::TOPIC if internal_topics::contains(name) => {
            let reason = "the configs of an internal topic cannot be changed";
            Err((ErrorCode::POLICY_VIOLATION, reason.into()))
        }
        ResourceKind::TOPIC => broker
            .cluster_metadata()
            .topics
            .get(name)
            .ok_or_else(no_topic),
        ResourceKind::BROKER => {
            let reason = "broker configs are read-only; edit the CommitLog spec instead";
            Err((ErrorCode::POLICY_VIOLATION, reason.into()))
        }
        _ => Err(unknown_kind()),
    }
}

/// Builds the command for an incremental change.
fn incremental_alter(
    broker: &Broker,
    topic: &Topic,
    changes: Vec<AlterConfigOp>,
) -> Result<AlterTopic, ApiError> {
    let mut settings = Vec::new();
    for AlterConfigOp {
        name,
        operation: config_op,
        value,
    } in changes
    {
        let value = match config_op {
            AlterConfigOp::SET => value,
            AlterConfigOp::DELETE => None,
            AlterConfigOp::APPEND | AlterConfigOp::SUBTRACT
                if LIST_CONFIGS.contains(&name.as_str()) =>
            {
                let value = value.unwrap_or_default();
                Some(edit_list(
                    broker,
                    topic,
                    &name,
                    config_op == AlterConfigOp::APPEND,
                    &value,
                )?)
            }
            AlterConfigOp::APPEND | AlterConfigOp::SUBTRACT => {
                return Err((
                    ErrorCode::INVALID_CONFIG,
                    format!("{name} is not a list config"),
                ));
            }
            _ => {
                let reason = format!("unknown operation {config_op} on {name}");
                return Err((ErrorCode::INVALID_REQUEST, reason));
            }
        };
        settings.push(ConfigEntry { name, value });
    }
    validate_alter(broker, topic, settings, false)
}

/// Appends items to a list config, or subtracts them.
fn edit_list(
    broker: &Broker,
    topic: &Topic,
    name: &str,
    adds: bool,
    more: &str,
) -> Result<String, ApiError> {
    let effective = broker.settings.topic.with_overrides(&topic.settings);
    let effective = effective.map_err(|reason| (ErrorCode::INVALID_CONFIG, reason))?;
    let known = effective
        .entries()
        .into_iter()
        .find(|(known, _)| *known == name);
    let known = known.map_or_else(String::new, |(_, value)| value);
    let more: Vec<_> = more.split(',').map(str::trim).collect();
    let mut elements: Vec<_> = known
        .split(',')
        .filter(|one| !one.is_empty() && !more.contains(one))
        .collect();
    if adds {
        elements.extend(more);
    }
    Ok(elements.join(","))
}

pub fn validate_alter(
    broker: &Broker,
    topic: &Topic,
    settings: Vec<ConfigEntry>,
    replaces: bool,
) -> Result<AlterTopic, ApiError> {
    check_lengths(&settings)?;
    check_max_message_bytes(broker, &settings)?;
    let mut alter = AlterTopic {
        topic: topic.id,
        settings,
        replaces,
        min_isr: 0,
    };
    let all = alter.applied(&topic.settings);
    let effective = broker.settings.topic.with_overrides(&all);
    let effective = effective.map_err(|reason| (ErrorCode::INVALID_CONFIG, reason))?;
    let sets_min_isr =
        |settings: &[ConfigEntry]| settings.iter().any(|one| one.name == MIN_INSYNC_REPLICAS);
    if sets_min_isr(&alter.settings) || replaces && sets_min_isr(&topic.settings) {
        alter.min_isr = effective.min_isr;
    }
    Ok(alter)
}

fn alter<R: Request<Response = AlterConfigsResponse> + 'static>(
    broker: &mut Broker,
    call: &RequestContext,
    wanted: Vec<(i8, String, Alteration)>,
    validate_only: bool,
    now: Millis,
) {
    let alterations = wanted
        .iter()
        .filter_map(|(_, _, alter)| alter.as_ref().ok()?.as_ref());
    let alterations = alterations.filter(|_| !validate_only);
    let alterations = alterations.cloned().map(Command::AlterTopic).collect();
    let then = move |_: &mut Broker, mut outcomes: Outcomes| {
        let resources = wanted.into_iter().map(|(kind, name, alter)| {
            let outcome = match alter {
                Err((error, reason)) => rejected(error, Some(reason)),
                Ok(alter) if validate_only || alter.is_none() => Outcome::default(),
                Ok(_) => outcomes.next().unwrap_or_else(timed_out),
            };
            AlterConfigsResourceResponse {
                error: outcome.error,
                message: outcome.message,
                kind,
                name,
            }
        });
        AlterConfigsResponse {
            throttle_ms: 0,
            resources: resources.collect(),
        }
    };
    broker.forward::<R>(call, alterations, now, then);
}

/// Refuses settings that the metadata log cannot hold: its strings have a 16-bit length, unlike those of flexible requests.
pub fn check_lengths(settings: &[ConfigEntry]) -> Result<(), (ErrorCode, String)> {
    const MAX_BYTES: usize = i16::MAX as usize;
    let fits = |text: &String| text.len() <= MAX_BYTES;
    if settings
        .iter()
        .all(|one| fits(&one.name) && one.value.iter().all(fits))
    {
        return Ok(());
    }
    let reason = format!("the name or value of a config is longer than {MAX_BYTES} bytes");
    Err((ErrorCode::INVALID_CONFIG, reason))
}

fn described(name: &str, value: String) -> DescribedConfig {
    let is_number = value.parse::<i64>().is_ok();
    DescribedConfig {
        name: name.to_owned(),
        value: Some(value),
        value_kind: match name {
            _ if LIST_CONFIGS.contains(&name) => ConfigType::LIST,
            _ if is_number => ConfigType::NUMBER,
            _ => ConfigType::TEXT,
        },
        ..DescribedConfig::default()
    }
}

fn error_fields((error, reason): ApiError) -> (ErrorCode, Option<String>) {
    (error, Some(reason))
}

fn no_topic() -> ApiError {
    let reason = "the topic does not exist".into();
    (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, reason)
}

fn unknown_kind() -> ApiError {
    let reason = "only topic and broker resources have configs".into();
    (ErrorCode::INVALID_REQUEST, reason)
}
