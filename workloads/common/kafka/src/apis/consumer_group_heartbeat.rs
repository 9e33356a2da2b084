//! Kafka's ConsumerGroupHeartbeat API: membership and assignment in the consumer protocol (KIP-848).

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;
use crate::value::Nullable;

impl Request for ConsumerGroupHeartbeatRequest {
    const KEY: i16 = 68;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const FLEXIBLE: i16 = 0;
    type Response = ConsumerGroupHeartbeatResponse;
}

crate::message! {
    /// A heartbeat. A field that is null or -1 is unchanged.
    struct ConsumerGroupHeartbeatRequest {
        /// The group id.
        group: String,
        /// The member id.
        member: String,
        /// The member epoch: 0 joins, -1 leaves, and -2 leaves for a restart.
        epoch: i32,
        /// `group.instance.id` of a static member.
        instance: Option<String>,
        /// The client's rack.
        rack: Option<String>,
        /// How long it may take to revoke partitions.
        rebalance_timeout_ms: i32 = -1,
        /// The subscribed topics.
        topics: Option<Vec<String>>,
        /// The subscribed pattern.
        regex: Option<String> [1..],
        /// The server-side assignor.
        assignor: Option<String>,
        /// The partitions that it consumes.
        owned: Option<Vec<TopicIdPartitions>>,
    }

    /// Partitions of a topic.
    struct TopicIdPartitions {
        /// The topic id.
        topic: u128,
        /// The partitions.
        partitions: Vec<i32>,
    }

    /// The member's state.
    struct ConsumerGroupHeartbeatResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// The member id.
        member: Option<String>,
        /// The member epoch.
        epoch: i32,
        /// When to send the next heartbeat.
        heartbeat_interval_ms: i32,
        /// Its partitions, unless they are unchanged.
        assignment: Nullable<MemberAssignment>,
    }

    /// The partitions of a member.
    struct MemberAssignment {
        /// The topics.
        topics: Vec<TopicIdPartitions>,
    }
}
