//! Inputs and effects of a [`Node`](crate::node::Node).

use std::time::Duration;

use bytes::Bytes;
use quorate_multi_raft_core::{GroupId, ReplicaChange, Reply, Request};
use quorate_raft::{MemberAddress, Now};
use quorate_store::StateError;
use quorate_wire::kv_store::Resize;

use crate::{api, range};

/// A reading of both clocks.
#[derive(Clone, Copy, Debug, Default)]
pub struct Time {
    /// Monotonic time.
    pub now: Now,
    /// Time since the Unix epoch.
    pub wall: Duration,
}

/// One of a member's two stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Store {
    /// The applied state of all Raft groups.
    State,
    /// The eventual writes that are not yet in a range's log.
    Pending,
}

/// An event for [`Node::step`](crate::node::Node::step).
#[derive(Debug)]
pub enum Input {
    /// The node's deadline has passed.
    Tick,
    /// A client's request. It gets one [`Effect::Reply`].
    Request {
        /// Unique among the pending requests.
        token: u64,
        request: api::Request,
        /// The encoded trace context; empty without one.
        trace: Bytes,
    },
    /// A request to one range, for backups. It gets one [`Effect::CallResult`].
    Call {
        /// Unique among the pending calls.
        token: u64,
        request: range::Request,
    },
    /// The message of another member's [`Effect::Send`].
    Message(Bytes),
    /// The connection to the member with this name has failed.
    Unreachable(String),
    /// Completes an [`Effect::Raft`].
    RaftReply {
        /// The effect's ID.
        id: u64,
        /// The group's reply.
        reply: Reply,
    },
    /// Local replicas have changed. The first input must list all of them.
    Replicas(Vec<ReplicaChange>),
    /// Completes an [`Effect::Sync`].
    Synced(u64),
    /// Whether free disk space is below the reserve.
    ReadOnly(bool),
    /// Whether multi-Raft finds the disk slow, stalled or full.
    Degraded(bool),
    /// The operator sets the number of members.
    Resize(Resize),
    /// Starts anti-entropy for all local ranges.
    Repair,
    /// The member will stop soon, so its leaders should move.
    Shutdown,
}

/// An action for the shell.
#[derive(Debug)]
pub enum Effect {
    /// The result of an [`Input::Request`].
    Reply {
        /// The request's token.
        token: u64,
        result: Result<api::Response, api::Error>,
    },
    /// The result of an [`Input::Call`].
    CallResult {
        /// The call's token.
        token: u64,
        result: Result<range::Response, api::Error>,
    },
    /// Send a message. It may be lost or reordered. It must not be duplicated, because the refusal
    /// of one copy would hide that the other took effect.
    Send {
        /// The receiver.
        to: MemberAddress,
        /// At most [`MAX_MESSAGE_BYTES`](super::message::MAX_MESSAGE_BYTES).
        message: Bytes,
    },
    /// Pass a request to the local multi-Raft instance.
    Raft {
        /// Returned with the reply.
        id: u64,
        group: GroupId,
        request: Request,
    },
    /// Flush a store. The flushes of one store complete in order.
    Sync {
        store: Store,
        /// Returned when it is durable.
        id: u64,
    },
    /// A local replica has just served a traced request.
    Span {
        /// The request's trace context.
        parent: Bytes,
        /// The time since the request arrived here.
        elapsed: Duration,
    },
    /// A store has failed. The node ignores all later inputs.
    Failed(StateError),
}
