//! DeleteTopics.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for DeleteTopicsRequest {
    const KEY: i16 = 20;
    const VERSIONS: RangeInclusive<i16> = 1..=6;
    const FLEXIBLE: i16 = 4;
    type Answer = DeleteTopicsAnswer;
}

crate::message! {
    /// Remove these with all that is in them.
    struct DeleteTopicsRequest {
        /// The topics, each by name or by id.
        topics: Vec<DeleteTopic> [6..],
        /// Their names.
        names: Vec<String> [..=5],
        /// How long the client waits.
        timeout_ms: i32,
    }

    /// A topic to delete.
    struct DeleteTopic {
        /// Its name; null if it is given by id.
        name: Option<String>,
        /// Its id; 0 if it is named.
        id: u128,
    }

    /// Done.
    struct DeleteTopicsAnswer {
        /// How long the client shall wait before it asks again.
        throttle_ms: i32,
        /// The topics.
        topics: Vec<DeletedTopic>,
    }

    /// What became of a topic.
    struct DeletedTopic {
        /// Its name; null if an unknown id was given.
        name: Option<String>,
        /// Its id.
        id: u128 [6..],
        /// Why it is still there.
        error: ErrorCode,
        /// The same in words.
        message: Option<String> [5..],
    }
}
