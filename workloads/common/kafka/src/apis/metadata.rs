//! Metadata: who the brokers are, and who leads which partition.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

/// Stands for rights that were not asked for.
const NOT_ASKED: i32 = i32::MIN;

impl Request for MetadataRequest {
    const KEY: i16 = 3;
    const VERSIONS: RangeInclusive<i16> = 0..=12;
    const FLEXIBLE: i16 = 9;
    type Answer = MetadataAnswer;
}

impl MetadataRequestTopic {
    /// A topic given by name.
    #[must_use]
    pub fn named(name: &str) -> Self {
        Self {
            id: 0,
            name: Some(name.to_owned()),
        }
    }
}

crate::message! {
    /// Tell me of these topics.
    struct MetadataRequest {
        /// The topics; none at all means every one, and so does an empty list in version 0.
        topics: Option<Vec<MetadataRequestTopic>>,
        /// Whether topics that are not there are made.
        creates: bool [4..] = true,
        /// Whether to tell what the client may do to the cluster.
        with_cluster_rights: bool [8..=10],
        /// Whether to tell what the client may do to each topic.
        with_topic_rights: bool [8..],
    }

    /// A topic that is asked for.
    struct MetadataRequestTopic {
        /// Its id; 0 if it is named.
        id: u128 [10..],
        /// Its name; null or empty if it is given by id.
        name: Option<String>,
    }

    /// That is how it is.
    struct MetadataAnswer {
        /// How long the client shall wait before it asks again.
        throttle_ms: i32 [3..],
        /// The brokers that live.
        brokers: Vec<MetadataBroker>,
        /// The cluster's name.
        cluster: Option<String> [2..],
        /// The broker that takes changes of topics.
        controller: i32 [1..] = -1,
        /// The topics.
        topics: Vec<MetadataTopic>,
        /// What the client may do to the cluster, a bit for each right.
        rights: i32 [8..=10] = NOT_ASKED,
    }

    /// A broker.
    struct MetadataBroker {
        /// Its number.
        id: i32,
        /// Where clients reach it.
        host: String,
        /// The port there.
        port: i32,
        /// The zone that it is in.
        rack: Option<String> [1..],
    }

    /// A topic.
    struct MetadataTopic {
        /// Why nothing can be told.
        error: ErrorCode,
        /// Its name; empty if an unknown id was asked for.
        name: String,
        /// Its id; 0 if it does not exist.
        id: u128 [10..],
        /// Whether it is the cluster's own.
        is_internal: bool [1..],
        /// Its partitions.
        partitions: Vec<MetadataPartition>,
        /// What the client may do to it, a bit for each right.
        rights: i32 [8..] = NOT_ASKED,
    }

    /// A partition.
    struct MetadataPartition {
        /// Why it cannot be used.
        error: ErrorCode,
        /// Its number.
        index: i32,
        /// The broker that leads it; -1: none.
        leader: i32,
        /// How often the leader has changed.
        leader_epoch: i32 [7..] = -1,
        /// The brokers that keep it.
        replicas: Vec<i32>,
        /// Those of them that have all that was acknowledged.
        in_sync: Vec<i32>,
        /// Those that cannot serve it.
        offline: Vec<i32> [5..],
    }
}
