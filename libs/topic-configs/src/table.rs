//! The names, defaults and valid values of the topic configs.

use std::ops::RangeInclusive;

const LONG_MAX: &str = "9223372036854775807";
const INT_MAX: i64 = i32::MAX as i64;
const BOOLEAN: Valid = Valid::OneOf(&["true", "false"]);

/// A topic config.
pub struct Config {
    /// Its name in Kafka.
    pub name: &'static str,
    /// The value reported when a topic does not set it.
    pub default: &'static str,
    valid: Valid,
}

enum Valid {
    Number(RangeInclusive<i64>),
    Ratio,
    /// In any letter case.
    OneOf(&'static [&'static str]),
    Exactly(&'static [&'static str]),
    /// A list of `delete` and `compact`.
    Policies,
    /// `*`, or a list of `partition:broker`.
    Replicas,
    /// `true` would promise a missing feature. The text names it.
    OnlyFalse(&'static str),
}

const fn config(name: &'static str, default: &'static str, valid: Valid) -> Config {
    Config {
        name,
        default,
        valid,
    }
}

const fn at_least(min: i64) -> Valid {
    Valid::Number(min..=i64::MAX)
}

/// The configs that every feature level has.
pub static BASIC_CONFIGS: [Config; 9] = [
    config("cleanup.policy", "delete", Valid::Policies),
    config("delete.retention.ms", "86400000", at_least(0)),
    config("flush.messages", "1", at_least(1)),
    config("max.message.bytes", "1048588", at_least(0)),
    config(
        "message.timestamp.type",
        "CreateTime",
        Valid::Exactly(&["CreateTime", "LogAppendTime"]),
    ),
    config("min.insync.replicas", "2", at_least(1)),
    config("retention.bytes", "-1", at_least(-1)),
    // The brokers' settings replace this default.
    config("retention.ms", "-1", at_least(-1)),
    config("segment.bytes", "134217728", at_least(1024)),
];

/// The other configs of Kafka 4.
pub static OTHER_CONFIGS: [Config; 28] = [
    // Implemented.
    config("segment.ms", "604800000", at_least(1)),
    config("min.compaction.lag.ms", "0", at_least(0)),
    config("max.compaction.lag.ms", LONG_MAX, at_least(1)),
    config("min.cleanable.dirty.ratio", "0.5", Valid::Ratio),
    config("message.timestamp.before.max.ms", LONG_MAX, at_least(0)),
    config("message.timestamp.after.max.ms", "3600000", at_least(0)),
    config(
        "max.decompressed.message.bytes",
        "2147483639",
        Valid::Number(1..=INT_MAX),
    ),
    // Tuning hints: they change no record that a client reads.
    config(
        "compression.type",
        "producer",
        Valid::OneOf(&["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]),
    ),
    config("compression.gzip.level", "-1", Valid::Number(-1..=9)),
    config("compression.lz4.level", "9", Valid::Number(1..=17)),
    config("compression.zstd.level", "3", Valid::Number(-131_072..=22)),
    config("file.delete.delay.ms", "60000", at_least(0)),
    config("flush.ms", LONG_MAX, at_least(0)),
    config("index.interval.bytes", "4096", Valid::Number(0..=INT_MAX)),
    config("preallocate", "false", BOOLEAN),
    config(
        "segment.index.bytes",
        "10485760",
        Valid::Number(4..=INT_MAX),
    ),
    config("segment.jitter.ms", "0", at_least(0)),
    config("leader.replication.throttled.replicas", "", Valid::Replicas),
    config(
        "follower.replication.throttled.replicas",
        "",
        Valid::Replicas,
    ),
    // Without tiered storage these have no effect in Kafka either.
    config("local.retention.bytes", "-2", at_least(-2)),
    config("local.retention.ms", "-2", at_least(-2)),
    config("remote.copy.lag.bytes", "-1", at_least(-1)),
    config("remote.copy.lag.ms", "0", at_least(-1)),
    config("remote.log.copy.disable", "false", BOOLEAN),
    config("remote.log.delete.on.disable", "false", BOOLEAN),
    // Missing features.
    config(
        "remote.storage.enable",
        "false",
        Valid::OnlyFalse("tiered storage is not supported"),
    ),
    config(
        "errors.deadletterqueue.group.enable",
        "false",
        Valid::OnlyFalse("share groups are not supported"),
    ),
    config(
        "unclean.leader.election.enable",
        "false",
        Valid::OnlyFalse(
            "unclean elections are never automatic; run kafka-leader-election.sh --election-type unclean",
        ),
    ),
];

fn all() -> impl Iterator<Item = &'static Config> {
    BASIC_CONFIGS.iter().chain(&OTHER_CONFIGS)
}

/// The config of this name.
pub fn find(name: &str) -> Option<&'static Config> {
    all().find(|it| it.name == name)
}

/// Looks a config up and checks a value for it.
///
/// # Errors
/// The name is unknown or the value invalid. The message names the config.
pub fn validate(name: &str, value: &str) -> Result<&'static Config, String> {
    let config = find(name).ok_or_else(|| match nearest(name) {
        Some(meant) => format!("unknown topic config {name}; did you mean `{meant}`?"),
        None => format!("unknown topic config {name}"),
    })?;
    if config.valid.accepts(value) {
        return Ok(config);
    }
    Err(format!("{name}={value}: {}", config.valid.requirement()))
}

/// Checks the rules that span two configs. `get` returns the value that the topic sets.
///
/// # Errors
/// Two values contradict each other.
pub fn validate_together<'a>(get: impl Fn(&str) -> Option<&'a str>) -> Result<(), String> {
    let number = |name: &str| get(name)?.parse::<i64>().ok();
    if get("flush.messages") == Some(LONG_MAX) && number("flush.ms").is_some_and(|it| it < i64::MAX)
    {
        return Err(
            "flush.ms: timed flushes are not supported; remove flush.messages to sync every record"
                .into(),
        );
    }
    let lags = number("min.compaction.lag.ms").zip(number("max.compaction.lag.ms"));
    if get("cleanup.policy").is_some_and(|it| has_policy(it, "compact"))
        && lags.is_some_and(|(min, max)| max < min)
    {
        return Err("max.compaction.lag.ms must not be less than min.compaction.lag.ms".into());
    }
    Ok(())
}

/// Whether a value of `cleanup.policy` lists this policy.
pub fn has_policy(value: &str, policy: &str) -> bool {
    value.split(',').any(|it| it.trim() == policy)
}

/// The closest name, if at most a quarter of it differs.
fn nearest(name: &str) -> Option<&'static str> {
    // Kafka has the brokers' defaults under this prefix.
    let name = name.strip_prefix("log.").unwrap_or(name);
    // The distance is at least the difference in length, so a client's long name costs nothing.
    let close = all().filter(|it| name.len() <= 2 * it.name.len());
    close
        .map(|it| (strsim::osa_distance(&name.to_lowercase(), it.name), it.name))
        .filter(|(distance, known)| *distance <= known.len().div_ceil(4))
        .min()
        .map(|(_, known)| known)
}

impl Valid {
    fn accepts(&self, value: &str) -> bool {
        match self {
            Self::Number(range) => value.parse().is_ok_and(|it: i64| range.contains(&it)),
            Self::Ratio => value.parse().is_ok_and(|it: f64| (0.0..=1.0).contains(&it)),
            Self::OneOf(allowed) => allowed.iter().any(|it| it.eq_ignore_ascii_case(value)),
            Self::Exactly(allowed) => allowed.contains(&value),
            Self::Policies => value
                .split(',')
                .all(|it| ["delete", "compact"].contains(&it.trim())),
            Self::Replicas => ["", "*"].contains(&value) || value.split(',').all(is_replica),
            Self::OnlyFalse(_) => value.eq_ignore_ascii_case("false"),
        }
    }

    fn requirement(&self) -> String {
        match self {
            Self::Number(range) if *range.end() == i64::MAX => {
                format!("must be a number of at least {}", range.start())
            }
            Self::Number(range) => {
                format!("must be a number from {} to {}", range.start(), range.end())
            }
            Self::Ratio => "must be a number from 0 to 1".into(),
            Self::OneOf(allowed) | Self::Exactly(allowed) => {
                format!("must be one of {}", allowed.join(", "))
            }
            Self::Policies => "must be delete, compact or both".into(),
            Self::Replicas => "must be * or a list of partition:broker".into(),
            Self::OnlyFalse(reason) => format!("must be false: {reason}"),
        }
    }
}

fn is_replica(text: &str) -> bool {
    let pair = text.trim().split_once(':');
    pair.is_some_and(|(partition, broker)| {
        partition.parse::<u32>().is_ok() && broker.parse::<u32>().is_ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_near_miss_of_a_name_gets_a_suggestion() {
        for (name, meant) in [
            ("segment.mss", Some("segment.ms")),
            ("retentionMs", Some("retention.ms")),
            ("log.retention.bytes", Some("retention.bytes")),
            ("cleanup_policy", Some("cleanup.policy")),
            ("typo", None),
            ("", None),
        ] {
            assert_eq!(nearest(name), meant, "{name}");
        }
    }

    #[test]
    fn contradicting_configs_are_refused() {
        let check = |configs: &[(&str, &'static str)]| {
            validate_together(|name| configs.iter().find(|it| it.0 == name).map(|it| it.1)).is_ok()
        };
        let lags = [
            ("min.compaction.lag.ms", "2"),
            ("max.compaction.lag.ms", "1"),
            ("cleanup.policy", "delete, compact"),
        ];
        assert!(check(&lags[..2]) && check(&lags[1..]) && !check(&lags));
        let flushes = [("flush.ms", "1"), ("flush.messages", LONG_MAX)];
        assert!(check(&flushes[..1]) && check(&flushes[1..]) && !check(&flushes));
    }
}
