//! The topic configs that are switches.

use quorate_kafka::apis::ConfigEntry;

use crate::Millis;

/// The default of `segment.ms`.
pub const SEGMENT_MS: Millis = 604_800_000;
/// The default of `message.timestamp.after.max.ms`.
pub const TIMESTAMP_AFTER_MAX_MS: Millis = 3_600_000;

/// A topic config with a default and one alternative value.
pub struct Switch {
    /// Its name in Kafka.
    pub name: &'static str,
    default: &'static str,
    /// The value that turns it on.
    pub alternative: &'static str,
}

/// Acknowledge without an fsync. It uses Kafka's name and value, because Kafka's tools reject unknown configs.
pub const UNFLUSHED: Switch = Switch {
    name: "flush.messages",
    default: "1",
    alternative: "9223372036854775807",
};

/// Records get the log append time.
pub const APPEND_TIME: Switch = Switch {
    name: "message.timestamp.type",
    default: "CreateTime",
    alternative: "LogAppendTime",
};

impl Switch {
    /// Whether the last value for this config is the alternative one.
    pub fn is_on(&self, settings: &[ConfigEntry]) -> bool {
        let matching = settings.iter().filter(|one| one.name == self.name);
        matching.filter_map(|one| one.value.as_deref()).next_back() == Some(self.alternative)
    }

    /// The name and value to report.
    pub fn entry(&self, is_on: bool) -> (&'static str, String) {
        let value = if is_on {
            self.alternative
        } else {
            self.default
        };
        (self.name, value.into())
    }
}
