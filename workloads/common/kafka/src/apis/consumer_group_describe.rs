//! Kafka's ConsumerGroupDescribe API: the state of groups that use the consumer protocol (KIP-848).

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for ConsumerGroupDescribeRequest {
    const KEY: i16 = 69;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const FLEXIBLE: i16 = 0;
    type Response = ConsumerGroupDescribeResponse;
}

crate::message! {
    /// Asks for groups.
    struct ConsumerGroupDescribeRequest {
        /// The group ids.
        groups: Vec<String>,
        /// Whether to include the authorized operations.
        include_authorized_operations: bool,
    }

    /// The groups.
    struct ConsumerGroupDescribeResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// One entry per group.
        groups: Vec<DescribedConsumerGroup>,
    }

    /// One group.
    struct DescribedConsumerGroup {
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// The group id.
        group: String,
        /// The state's name.
        state: String,
        /// The group epoch.
        epoch: i32,
        /// The epoch of the target assignment.
        assignment_epoch: i32,
        /// The assignor.
        assignor: String,
        /// The members.
        members: Vec<DescribedConsumer>,
        /// The authorized operations, as a bit field.
        authorized_operations: i32 = i32::MIN,
    }

    /// One member.
    struct DescribedConsumer {
        /// The member id.
        member: String,
        /// `group.instance.id` of a static member.
        instance: Option<String>,
        /// Its rack.
        rack: Option<String>,
        /// The member epoch.
        epoch: i32,
        /// `client.id`.
        client: String,
        /// Its host.
        host: String,
        /// The subscribed topics.
        topics: Vec<String>,
        /// The subscribed pattern.
        regex: Option<String>,
        /// Its partitions.
        assignment: DescribedAssignment,
        /// Its target partitions.
        target: DescribedAssignment,
        /// 1 for the consumer protocol.
        member_type: i8 [1..] = 1,
    }

    /// The partitions of a member.
    struct DescribedAssignment {
        /// The topics.
        topics: Vec<AssignedTopic>,
    }

    /// Partitions of a topic.
    struct AssignedTopic {
        /// The topic id.
        id: u128,
        /// The name.
        name: String,
        /// The partitions.
        partitions: Vec<i32>,
    }
}
