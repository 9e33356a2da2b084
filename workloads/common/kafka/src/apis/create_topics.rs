//! CreateTopics.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for CreateTopicsRequest {
    const KEY: i16 = 19;
    const VERSIONS: RangeInclusive<i16> = 2..=7;
    const FLEXIBLE: i16 = 5;
    type Answer = CreateTopicsAnswer;
}

crate::message! {
    /// Make these.
    struct CreateTopicsRequest {
        /// The topics.
        topics: Vec<NewTopic>,
        /// How long the client waits.
        timeout_ms: i32,
        /// Whether only to say if they could be made.
        only_validates: bool,
    }

    /// A topic to be.
    struct NewTopic {
        /// Its name.
        name: String,
        /// How many partitions it has; -1: as many as the broker thinks right.
        partitions: i32,
        /// How many brokers keep each; -1: as many as the broker thinks right.
        replicas: i16,
        /// Which brokers keep what, if the client wants to say.
        assignments: Vec<NewAssignment>,
        /// Its settings.
        settings: Vec<NewSetting>,
    }

    /// Who keeps a partition.
    struct NewAssignment {
        /// Its number.
        partition: i32,
        /// The brokers.
        brokers: Vec<i32>,
    }

    /// A setting.
    struct NewSetting {
        /// Its name.
        name: String,
        /// Its value; none: the default.
        value: Option<String>,
    }

    /// Done.
    struct CreateTopicsAnswer {
        /// How long the client shall wait before it asks again.
        throttle_ms: i32,
        /// The topics.
        topics: Vec<CreatedTopic>,
    }

    /// What became of a topic.
    struct CreatedTopic {
        /// Its name.
        name: String,
        /// Its id; 0 if it was not created.
        id: u128 [7..],
        /// Why it was not made.
        error: ErrorCode,
        /// The same in words.
        message: Option<String>,
        /// How many partitions it has.
        partitions: i32 [5..] = -1,
        /// How many brokers keep each.
        replicas: i16 [5..] = -1,
        /// Its settings; none: they are not told.
        settings: Option<Vec<CreatedSetting>> [5..],
    }

    /// A setting of a topic.
    struct CreatedSetting {
        /// Its name.
        name: String,
        /// Its value.
        value: Option<String>,
        /// Whether it cannot be changed.
        is_read_only: bool,
        /// Where it comes from.
        source: i8 = -1,
        /// Whether it is a secret.
        is_sensitive: bool,
    }
}
