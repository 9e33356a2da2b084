//! JoinGroup: a consumer comes, or comes again. It is answered when all have: the group begins anew then.

use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for JoinGroupRequest {
    const KEY: i16 = 11;
    const VERSIONS: RangeInclusive<i16> = 0..=9;
    const FLEXIBLE: i16 = 6;
    type Answer = JoinGroupAnswer;
}

crate::message! {
    /// I am in.
    struct JoinGroupRequest {
        /// The group's name.
        group: String,
        /// A member that is silent for so long is gone.
        session_timeout_ms: i32,
        /// How long the others wait for it when the group begins anew; -1: as long as the session.
        rebalance_timeout_ms: i32 [1..] = -1,
        /// The member's name; empty when it comes for the first time.
        member: String,
        /// The name of a static member, which keeps its place while it is away.
        instance: Option<String> [5..],
        /// What the group is for, as `consumer`.
        kind: String,
        /// The ways to share the work that it knows, the best first.
        protocols: Vec<JoinProtocol>,
        /// Why the member joins, for logs.
        reason: Option<String> [8..],
    }

    /// A way to share the work.
    struct JoinProtocol {
        /// Its name.
        name: String,
        /// What the leader must know of the member.
        metadata: Bytes,
    }

    /// The group has begun anew.
    struct JoinGroupAnswer {
        /// How long the client shall wait before it asks again.
        throttle_ms: i32 [2..],
        /// Why the member is not in.
        error: ErrorCode,
        /// How often the group has begun anew.
        generation: i32 = -1,
        /// What the group is for.
        kind: Option<String> [7..],
        /// The way to share the work that all of them know.
        protocol: Option<String>,
        /// The member that shares it out.
        leader: String,
        /// Whether the leader must keep the current assignment (KIP-814).
        skip_assignment: bool [9..],
        /// The member's own name.
        member: String,
        /// All members; told to the leader alone.
        members: Vec<JoinedMember>,
    }

    /// A member, as the leader must know it.
    struct JoinedMember {
        /// Its name.
        member: String,
        /// The name of a static member.
        instance: Option<String> [5..],
        /// What it said of itself.
        metadata: Bytes,
    }
}
