//! The Cache's parameters for `CONFIG GET` and `CONFIG SET`. A value is either applied or refused.

use std::time::Duration;

use crate::{EventClasses, Settings};

/// Requests per second from which a key counts as hot.
pub(crate) const HOT_KEY_REQUESTS: &str = "hot-key-requests";
/// The connection limit. The server sets it, and clients cannot.
pub(crate) const MAX_CLIENTS: &str = "maxclients";

/// Seconds after which an idle client is disconnected; 0 for never.
pub(crate) const TIMEOUT: &str = "timeout";
/// A hash with more fields has the `OBJECT ENCODING` `hashtable`.
pub(crate) const HASH_MAX_ENTRIES: &str = "hash-max-listpack-entries";
/// So has a hash with a longer field or value.
pub(crate) const HASH_MAX_VALUE: &str = "hash-max-listpack-value";
/// The same thresholds for sets and sorted sets.
pub(crate) const SET_MAX_INTEGERS: &str = "set-max-intset-entries";
pub(crate) const SET_MAX_ENTRIES: &str = "set-max-listpack-entries";
pub(crate) const SET_MAX_VALUE: &str = "set-max-listpack-value";
pub(crate) const ZSET_MAX_ENTRIES: &str = "zset-max-listpack-entries";
pub(crate) const ZSET_MAX_VALUE: &str = "zset-max-listpack-value";
/// The threshold for lists: a number of elements, or -1 to -5 for 4 to 64 KiB.
pub(crate) const LIST_MAX_SIZE: &str = "list-max-listpack-size";
/// The step in which `MAXLEN ~` and `MINID ~` trim a stream.
const STREAM_NODE_ENTRIES: &str = "stream-node-max-entries";
const KEYSPACE_EVENTS: &str = "notify-keyspace-events";
const LATENCY_THRESHOLD: &str = "latency-monitor-threshold";
const MAX_TRACKED_KEYS: &str = "tracking-table-max-keys";
const SCRIPT_TIME_LIMIT: &str = "lua-time-limit";

/// The values that CONFIG SET accepts for a parameter.
#[derive(Clone, Copy, Debug)]
enum AllowedValues {
    /// An integer in this inclusive range.
    Integer(i64, i64),
    EventClasses,
    /// Only the current value, which `spec.persistence` decides.
    FromSpec,
    /// Only the default: the parameter belongs to a Redis feature that this cache does not have.
    Default,
}

const NATURAL: AllowedValues = AllowedValues::Integer(0, i64::MAX);
const LIST_SIZES: AllowedValues = AllowedValues::Integer(i32::MIN as i64, i32::MAX as i64);

/// Why CONFIG SET refuses a parameter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ConfigError {
    Unknown,
    Invalid(String),
}

/// Name, default and accepted values.
const PARAMETERS: [(&str, &str, AllowedValues); 37] = [
    ("appendfsync", "everysec", AllowedValues::FromSpec),
    ("appendonly", "no", AllowedValues::FromSpec),
    ("databases", "16", AllowedValues::Default),
    (HASH_MAX_ENTRIES, "512", NATURAL),
    (HASH_MAX_VALUE, "64", NATURAL),
    ("hash-max-ziplist-entries", "512", NATURAL),
    ("hash-max-ziplist-value", "64", NATURAL),
    ("hll-sparse-max-bytes", "3000", AllowedValues::Default),
    (
        HOT_KEY_REQUESTS,
        "1000",
        AllowedValues::Integer(0, u32::MAX as i64),
    ),
    ("hz", "10", AllowedValues::Default),
    (LATENCY_THRESHOLD, "0", NATURAL),
    ("latency-tracking", "yes", AllowedValues::Default),
    ("lazyfree-lazy-expire", "no", AllowedValues::Default),
    ("lazyfree-lazy-server-del", "no", AllowedValues::Default),
    ("lazyfree-lazy-user-del", "no", AllowedValues::Default),
    ("lazyfree-lazy-user-flush", "no", AllowedValues::Default),
    // It has no effect that a client could see, so it is accepted although no list is compressed.
    ("list-compress-depth", "0", NATURAL),
    (LIST_MAX_SIZE, "-2", LIST_SIZES),
    ("list-max-ziplist-size", "-2", LIST_SIZES),
    (SCRIPT_TIME_LIMIT, "5000", AllowedValues::Integer(1, 10_000)),
    (MAX_CLIENTS, "10000", AllowedValues::Default),
    ("maxmemory-samples", "5", AllowedValues::Default),
    (KEYSPACE_EVENTS, "", AllowedValues::EventClasses),
    ("proto-max-bulk-len", "536870912", AllowedValues::Default),
    ("save", "", AllowedValues::FromSpec),
    (SET_MAX_INTEGERS, "512", NATURAL),
    (SET_MAX_ENTRIES, "128", NATURAL),
    (SET_MAX_VALUE, "64", NATURAL),
    (
        "slowlog-log-slower-than",
        "10000",
        AllowedValues::Integer(-1, i64::MAX),
    ),
    ("slowlog-max-len", "128", NATURAL),
    (STREAM_NODE_ENTRIES, "100", NATURAL),
    (TIMEOUT, "0", AllowedValues::Integer(0, i32::MAX as i64)),
    (MAX_TRACKED_KEYS, "1000000", NATURAL),
    (ZSET_MAX_ENTRIES, "128", NATURAL),
    (ZSET_MAX_VALUE, "64", NATURAL),
    ("zset-max-ziplist-entries", "128", NATURAL),
    ("zset-max-ziplist-value", "64", NATURAL),
];

/// The current parameter values. Those that requests need are also kept parsed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Config {
    values: Vec<(&'static str, String)>,
    pub event_classes: EventClasses,
    pub script_time_limit: Duration,
    pub latency_threshold_millis: u64,
    pub max_tracked_keys: usize,
    pub stream_node_entries: u64,
}

impl Config {
    pub fn new(settings: &Settings) -> Self {
        let values = PARAMETERS
            .iter()
            .map(|(name, value, _)| (*name, (*value).to_owned()));
        let mut config = Self {
            values: values.collect(),
            event_classes: settings.event_classes,
            ..Self::default()
        };
        config.set(KEYSPACE_EVENTS, &settings.event_classes.to_string());
        config
    }

    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.values
            .iter()
            .map(|(name, value)| (*name, value.as_str()))
    }

    /// A numeric parameter; 0 if it is missing or not a number.
    pub fn number(&self, name: &str) -> i64 {
        let found = self.values.iter().find(|(known, _)| *known == name);
        found.and_then(|(_, value)| value.parse().ok()).unwrap_or(0)
    }

    /// Sets a parameter without validating the value. `ziplist` in a name is Redis' old word for `listpack`.
    pub fn set(&mut self, name: &str, value: &str) {
        let canonical = |name: &str| name.replace("ziplist", "listpack");
        for (known, own) in &mut self.values {
            if canonical(known) == canonical(name) {
                value.clone_into(own);
            }
        }
        let unlimited_if_zero = |number: i64| if number == 0 { i64::MAX } else { number };
        self.script_time_limit = Duration::from_millis(self.number(SCRIPT_TIME_LIMIT) as u64);
        self.latency_threshold_millis = unlimited_if_zero(self.number(LATENCY_THRESHOLD)) as u64;
        self.stream_node_entries = unlimited_if_zero(self.number(STREAM_NODE_ENTRIES)) as u64;
        self.max_tracked_keys = unlimited_if_zero(self.number(MAX_TRACKED_KEYS)) as usize;
    }

    /// Sets a parameter, named in lower case, on behalf of a client.
    pub fn try_set(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        let found = PARAMETERS.iter().find(|(known, ..)| *known == name);
        let (_, default, accepts) = found.ok_or(ConfigError::Unknown)?;
        let reason = match (*accepts, value.parse::<i64>()) {
            (AllowedValues::EventClasses, _) => {
                self.event_classes = value
                    .parse()
                    .map_err(|why: &str| ConfigError::Invalid(why.into()))?;
                self.set(name, &self.event_classes.to_string());
                return Ok(());
            }
            (AllowedValues::FromSpec, _) => {
                if self
                    .iter()
                    .any(|(known, current)| known == name && value.eq_ignore_ascii_case(current))
                {
                    return Ok(());
                }
                "change spec.persistence of the Cache instead".into()
            }
            (AllowedValues::Default, _) if value.eq_ignore_ascii_case(default) => return Ok(()),
            (AllowedValues::Default, _) => {
                format!("this cache supports only the value '{default}'")
            }
            (AllowedValues::Integer(min, max), Ok(number)) if (min..=max).contains(&number) => {
                self.set(name, &number.to_string());
                return Ok(());
            }
            (AllowedValues::Integer(min, max), Ok(_)) => {
                format!("argument must be between {min} and {max} inclusive")
            }
            (AllowedValues::Integer(..), Err(_)) => {
                "argument couldn't be parsed into an integer".into()
            }
        };
        Err(ConfigError::Invalid(reason))
    }
}

#[cfg(test)]
mod tests {
    use crate::Settings;
    use crate::engine::tests::Client;

    #[test]
    fn config_set_applies_a_value_or_refuses_it() {
        let mut client = Client::new(Settings::default());
        for setting in [
            "timeout banana",
            "timeout -1",
            "appendonly yes",
            "notify-keyspace-events Eq",
            "slowlog-max-len many",
            "maxmemory-policy volatile-arc",
        ] {
            let reply = client.request(&format!("config set {setting}"));
            assert!(reply.starts_with("-ERR CONFIG SET failed"), "{reply}");
        }
        assert_eq!(client.engine.idle_timeout(), None);
        client.check(&[
            ("config set appendonly no", "+OK"),
            ("config set timeout 2", "+OK"),
            ("config set maxmemory-policy allkeys-lru", "+OK"),
            (
                "config get maxmemory-policy",
                "*2 $16 maxmemory-policy $3 lru",
            ),
            ("hset h a 1 b 22", ":2"),
            ("object encoding h", "$8 listpack"),
            ("config set hash-max-ziplist-entries 1", "+OK"),
            ("object encoding h", "$9 hashtable"),
        ]);
        assert_eq!(client.engine.idle_timeout(), Some(2000));
    }
}
