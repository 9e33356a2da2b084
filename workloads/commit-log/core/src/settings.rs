//! The CommitLog broker's settings and topic configs.

use std::collections::BTreeMap;

use quorate_kafka::apis::ConfigEntry;
use quorate_topic_configs::{OTHER_CONFIGS, has_policy, validate, validate_together};

use crate::Millis;
use crate::log::{Compaction, Retention};
use crate::topic_configs::{self, APPEND_TIME, UNFLUSHED};

/// The default replication factor, reached once there are enough brokers.
pub const DEFAULT_REPLICATION_FACTOR: i32 = 3;
/// The default of [`Settings::retention_check_interval`].
pub const RETENTION_CHECK_INTERVAL: Millis = 30_000;
/// The default of [`Settings::offsets_retention`]: a week, as in Kafka.
pub const OFFSETS_RETENTION: Millis = 7 * 24 * 3600 * 1000;

/// The static settings of a broker.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The cluster id.
    pub cluster: String,
    /// The broker id.
    pub broker: i32,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: u16,
    /// Its zone; empty if unknown.
    pub zone: String,
    /// A lower bound on the broker count. After a scale-up a broker may still have the old value.
    pub brokers: i32,
    /// `broker.heartbeat.interval.ms`.
    pub heartbeat_interval: Millis,
    /// `replica.lag.time.max.ms`: a follower that lags for longer is removed from the ISR.
    pub max_replica_lag: Millis,
    /// `num.partitions`: the default partition count.
    pub partitions: i32,
    /// Whether a Metadata request creates the topics it names.
    pub auto_create_topics: bool,
    /// The largest request. No topic may promise larger batches.
    pub max_request_bytes: usize,
    /// The limit on partition replicas per broker.
    pub max_partitions: usize,
    /// `fetch.max.bytes`.
    pub max_fetch_bytes: usize,
    /// The rate at which this broker copies records to the new replicas of moving partitions.
    pub move_bytes_per_second: u64,
    /// `group.initial.rebalance.delay.ms`.
    pub initial_rebalance_delay: Millis,
    /// The interval between full checksum scrubs of each partition.
    pub scrub_interval: Millis,
    /// `log.retention.check.interval.ms`. Offset expiry runs at the same interval.
    pub retention_check_interval: Millis,
    /// `offsets.retention.minutes`: an empty group's offsets expire after this long without a commit.
    pub offsets_retention: Millis,
    /// The default topic configs.
    pub topic: TopicSettings,
    /// The machine's boot id. Unsynced writes survive as long as it is unchanged.
    pub boot_id: u128,
    /// The random seed for unique ids.
    pub seed: u64,
}

/// The effective configs of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicSettings {
    /// The retention limits, used if `cleanup.policy` includes `delete`.
    pub retention: Retention,
    /// Whether `cleanup.policy` includes `delete`.
    pub deletes: bool,
    /// Whether `cleanup.policy` includes `compact`.
    pub compacts: bool,
    /// `delete.retention.ms`: how long a tombstone stays readable.
    pub delete_retention: Millis,
    /// `segment.bytes`.
    pub segment_bytes: u64,
    /// `max.message.bytes`: the largest batch.
    pub max_message_bytes: usize,
    /// `min.insync.replicas`, capped at the replication factor when it is applied.
    pub min_isr: i32,
    /// Whether a written record counts as replicated without an fsync.
    pub is_unflushed: bool,
    /// Whether `message.timestamp.type` is `LogAppendTime`.
    pub has_append_time: bool,
    /// The values of all other topic configs that are set, by name. They are valid.
    pub others: BTreeMap<&'static str, String>,
}

impl Settings {
    /// How many of the lowest broker ids are probed for the controller. Every majority of the 1, 3 or 5 voters includes one.
    pub fn controller_seeds(&self) -> i32 {
        if self.brokers < 3 { 1 } else { 3 }
    }
}

impl Default for TopicSettings {
    fn default() -> Self {
        Self {
            retention: Retention::default(),
            deletes: true,
            compacts: false,
            delete_retention: 24 * 3600 * 1000,
            segment_bytes: 128 << 20,
            max_message_bytes: (1 << 20) + 12,
            min_isr: 2,
            is_unflushed: false,
            has_append_time: false,
            others: BTreeMap::new(),
        }
    }
}

impl TopicSettings {
    /// The retention in effect: unlimited unless `cleanup.policy` includes `delete`.
    pub fn effective_retention(&self) -> Retention {
        match self.deletes {
            true => self.retention,
            false => Retention::default(),
        }
    }

    /// The value of a numeric config, if the topic sets it.
    pub fn number<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.others.get(name)?.parse().ok()
    }

    /// `segment.ms`.
    pub fn segment_age(&self) -> Millis {
        self.number("segment.ms")
            .unwrap_or(topic_configs::SEGMENT_MS)
    }

    /// When to compact; `None` unless `cleanup.policy` includes `compact`.
    pub fn compaction(&self) -> Option<Compaction> {
        let default = Compaction::new(self.delete_retention);
        self.compacts.then(|| Compaction {
            min_lag: self
                .number("min.compaction.lag.ms")
                .unwrap_or(default.min_lag),
            max_lag: self
                .number("max.compaction.lag.ms")
                .unwrap_or(default.max_lag),
            min_dirty_ratio: self
                .number("min.cleanable.dirty.ratio")
                .unwrap_or(default.min_dirty_ratio),
            ..default
        })
    }

    /// All configs as name and value, sorted by name.
    pub fn entries(&self) -> Vec<(&'static str, String)> {
        let or_all = |number: Option<i64>| number.unwrap_or(-1).to_string();
        let policies = [("compact", self.compacts), ("delete", self.deletes)];
        let policies = policies.into_iter().filter(|(_, is_enabled)| *is_enabled);
        let policies: Vec<_> = policies.map(|(name, _)| name).collect();
        let bytes = self.retention.bytes.map(|bytes| bytes as i64);
        let own = [
            ("cleanup.policy", policies.join(",")),
            ("delete.retention.ms", self.delete_retention.to_string()),
            UNFLUSHED.entry(self.is_unflushed),
            ("max.message.bytes", self.max_message_bytes.to_string()),
            APPEND_TIME.entry(self.has_append_time),
            ("min.insync.replicas", self.min_isr.to_string()),
            ("retention.bytes", or_all(bytes)),
            ("retention.ms", or_all(self.retention.age)),
            ("segment.bytes", self.segment_bytes.to_string()),
        ];
        let defaults = OTHER_CONFIGS
            .iter()
            .map(|one| (one.name, one.default.to_owned()));
        let all: BTreeMap<_, _> = defaults.chain(own).chain(self.others.clone()).collect();
        all.into_iter().collect()
    }

    /// Applies a topic's overrides.
    ///
    /// # Errors
    /// A config is unknown or invalid. The message names it.
    pub fn with_overrides(&self, settings: &[ConfigEntry]) -> Result<Self, String> {
        let mut with = self.clone();
        for ConfigEntry { name, value } in settings {
            let Some(value) = value else {
                continue;
            };
            let name = validate(name, value)?.name;
            let number = || {
                value
                    .parse::<i64>()
                    .map_err(|error| format!("{name}={value}: {error}"))
            };
            let or_all = |number: i64| (number >= 0).then_some(number);
            match name {
                "retention.ms" => with.retention.age = or_all(number()?),
                "retention.bytes" => {
                    with.retention.bytes = or_all(number()?).map(|bytes| bytes as u64);
                }
                "segment.bytes" => with.segment_bytes = number()? as u64,
                "min.insync.replicas" => with.min_isr = number()?.try_into().unwrap_or(i32::MAX),
                "max.message.bytes" => with.max_message_bytes = number()? as usize,
                "delete.retention.ms" => with.delete_retention = number()?,
                "cleanup.policy" => {
                    with.deletes = has_policy(value, "delete");
                    with.compacts = has_policy(value, "compact");
                }
                // Syncing every record also satisfies "at least every N records".
                name if name == UNFLUSHED.name => {
                    with.is_unflushed = value == UNFLUSHED.alternative;
                    with.others.insert(name, value.clone());
                }
                name if name == APPEND_TIME.name => {
                    with.has_append_time = value == APPEND_TIME.alternative;
                }
                other => {
                    with.others.insert(other, value.clone());
                }
            }
        }
        validate_together(|name| match name {
            "cleanup.policy" => with.compacts.then_some("compact"),
            name if name == UNFLUSHED.name => with.is_unflushed.then_some(UNFLUSHED.alternative),
            name => with.others.get(name).map(String::as_str),
        })?;
        Ok(with)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(name: &str, value: &str) -> Result<TopicSettings, String> {
        let setting = ConfigEntry {
            name: name.into(),
            value: Some(value.into()),
        };
        TopicSettings::default().with_overrides(&[setting])
    }

    #[test]
    fn the_shared_table_has_the_same_defaults() {
        let shared = quorate_topic_configs::BASIC_CONFIGS
            .iter()
            .chain(&OTHER_CONFIGS);
        let shared: BTreeMap<_, _> = shared.map(|it| (it.name, it.default.to_owned())).collect();
        assert_eq!(TopicSettings::default().entries(), Vec::from_iter(shared));
    }

    #[test]
    fn unknown_and_invalid_configs_are_rejected() {
        assert_eq!(with("retention.ms", "-1").unwrap().retention.age, None);
        assert_eq!(
            with("retention.bytes", "5").unwrap().retention.bytes,
            Some(5)
        );
        assert_eq!(
            with("cleanup.policy", "delete"),
            Ok(TopicSettings::default())
        );
        let compacted = with("cleanup.policy", "compact").unwrap();
        assert!(compacted.compacts && compacted.effective_retention() == Retention::default());
        let both = with("cleanup.policy", "compact, delete").unwrap();
        assert!(both.compacts && both.deletes);
        assert!(!with("flush.messages", "10").unwrap().is_unflushed);
        for (name, value) in [
            ("compression.type", "rar"),
            ("remote.storage.enable", "true"),
            ("unclean.leader.election.enable", "true"),
            ("min.cleanable.dirty.ratio", "NaN"),
            ("segment.ms", "0"),
            ("retention.ms", "-2"),
            ("segment.bytes", "much"),
            ("cleanup.policy", "compost"),
            ("delete.retention.ms", "-1"),
            ("flush.messages", "0"),
            ("message.timestamp.type", "Now"),
            ("compression", "x"),
        ] {
            assert!(with(name, value).unwrap_err().contains(name));
        }
        for (name, value) in compacted.entries() {
            let config_entries = with(name, &value).unwrap().entries();
            assert!(config_entries.contains(&(name, value)), "{name}");
        }
    }
}
