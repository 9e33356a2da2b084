//! What the parts of a [`Node`](crate::node::Node) can read and do during one step.
//!
//! The node imports the parts, and the parts import this module. It knows only their messages.

pub(crate) mod io;
pub(crate) mod message;
pub(crate) mod peers;
pub(crate) mod replicas;
pub(crate) mod routing_table;

use std::collections::VecDeque;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_multi_raft_core::{GroupId, Request as RaftRequest};
use quorate_raft::{MemberAddress, MemberId, Now};
use quorate_store::StateStore;

pub use self::io::{Effect, Store, Time};
pub use self::message::Message;
pub use self::peers::Peers;
pub use self::replicas::{LocalReplica, Replicas};
pub use self::routing_table::{Route, RoutingTable};
use crate::{api, range};

/// Matches a result to its request. Each part numbers its own requests.
pub type Token = u64;

/// A component of the node, which receives the results of its own requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Coordinator,
    Eventual,
    Placement,
    Executor,
    Shell,
}

/// A part's output, which the node handles before the step ends.
#[derive(Debug)]
pub(crate) enum Action {
    Send(MemberId, Message),
    Raft(Part, Token, GroupId, RaftRequest),
    Call(Caller, range::Request),
    CallResult(Caller, Result<range::Response, api::Error>),
    Collect(Token, GroupId, Vec<(Bytes, Bytes)>),
    Collected(Token, bool),
    RecordLoad(GroupId, Bytes),
    Effect(Effect),
}

/// The sender of a routed request.
#[derive(Debug)]
pub(crate) struct Caller {
    pub part: Part,
    pub token: Token,
    pub trace: Bytes,
}

/// The node's counters since its start.
#[derive(Clone, Debug, Default)]
pub struct Stats {
    /// The transactions that started again, after recovery had aborted them or a latch was lost.
    pub transaction_restarts: u64,
    /// The errors that no client has received.
    pub background_errors: u64,
    /// The latest of those errors, for the log.
    pub last_background_error: String,
}

/// The fields of the node's configuration that a [`Context`] needs.
pub struct ContextConfig {
    pub address: MemberAddress,
    pub zone: String,
    pub seed: u64,
    pub peer_timeout: Duration,
}

/// The state that the parts share, and their outputs.
pub struct Context {
    /// This member.
    pub me: MemberId,
    /// Monotonic time.
    pub now: Now,
    /// Time since the Unix epoch. It can jump, and differs between members.
    pub wall: Duration,
    /// The seeded source of randomness.
    pub rng: fastrand::Rng,
    /// The applied state of all Raft groups. Read a group through `read_state`.
    pub state: Arc<dyn StateStore>,
    /// This member's replicas.
    pub replicas: Replicas,
    /// The location of all ranges, as far as it is known.
    pub routes: RoutingTable,
    /// The other members.
    pub peers: Peers,
    /// Whether free disk space is below the reserve.
    pub is_read_only: bool,
    /// Whether the disk is too slow or too full for this member to lead ranges.
    pub is_degraded: bool,
    /// This member's name and address.
    pub address: MemberAddress,
    /// This member's zone; empty if it is unknown.
    pub zone: String,
    /// The store's feature level, as far as it is known.
    pub level: u32,
    /// The transactions, latch owners and backups that this member runs, in ascending order. They
    /// share one set of IDs: a collision only delays the cleanup after a dead one.
    pub(crate) running: Vec<u64>,
    pub(crate) stats: Stats,
    /// The trace context of the request that is being handled; empty without one.
    pub(crate) trace: Bytes,
    /// The part that is running.
    pub(crate) part: Part,
    pub(crate) actions: VecDeque<Action>,
}

impl Context {
    /// A context without replicas, routes or peers.
    pub fn new(
        config: ContextConfig,
        me: MemberId,
        state: Arc<dyn StateStore>,
        time: Time,
    ) -> Self {
        Self {
            me,
            now: time.now,
            wall: time.wall,
            rng: fastrand::Rng::with_seed(config.seed),
            state,
            replicas: Replicas::new(),
            routes: RoutingTable::default(),
            peers: Peers::new(me, config.peer_timeout, time.now),
            is_read_only: false,
            is_degraded: false,
            address: config.address,
            zone: config.zone,
            level: crate::level::MIN,
            running: Vec::new(),
            stats: Stats::default(),
            trace: Bytes::new(),
            part: Part::Shell,
            actions: VecDeque::new(),
        }
    }

    /// Attributes the following requests to `part`.
    pub(crate) fn of(&mut self, part: Part) -> &mut Self {
        self.part = part;
        self
    }

    /// Milliseconds since the Unix epoch.
    pub fn wall_ms(&self) -> u64 {
        self.wall.as_millis() as u64
    }

    /// Whether this member believes that it leads the group.
    pub fn is_leader(&self, group: GroupId) -> bool {
        self.replicas
            .get(&group)
            .is_some_and(|replica| replica.leader == Some(self.me))
    }

    /// This member's replica of the range that holds `key`.
    pub fn local_range(&self, key: &[u8]) -> Option<(&range::Descriptor, &LocalReplica)> {
        let replica = self.replicas.get(&self.routes.find(key)?.descriptor.id)?;
        let descriptor = replica.descriptor.as_ref()?;
        descriptor.contains(key).then_some((descriptor, replica))
    }

    /// Whether `member` is this one or was heard from recently.
    pub fn is_alive(&self, member: MemberId) -> bool {
        member == self.me || self.peers.is_alive(member, self.now)
    }

    /// Whether a live member runs the transaction, latch owner or backup with this ID.
    pub(crate) fn is_running(&self, id: u64) -> bool {
        self.running.binary_search(&id).is_ok() || self.peers.is_running(id, self.now)
    }

    /// Counts an error that no client receives, and keeps it for the log.
    pub(crate) fn report(&mut self, action: &str, error: impl Display) {
        self.stats.background_errors += 1;
        self.stats.last_background_error = format!("{action}: {error}");
    }

    /// Sends a message, which may be lost or reordered. `to` may be this member.
    pub fn send(&mut self, to: MemberId, message: impl Into<Message>) {
        self.actions.push_back(Action::Send(to, message.into()));
    }

    /// Sends a request to this member's replica of a group. It gets exactly one reply.
    pub fn raft(&mut self, token: Token, group: GroupId, request: RaftRequest) {
        let action = Action::Raft(self.part, token, group, request);
        self.actions.push_back(action);
    }

    /// Routes a request to the range that holds its key, and retries it until the request timeout.
    /// It gets exactly one result.
    pub fn call(&mut self, token: Token, request: range::Request) {
        let action = Action::Call(
            Caller {
                part: self.part,
                token,
                trace: self.trace.clone(),
            },
            request,
        );
        self.actions.push_back(action);
    }

    /// Responds to a client's request.
    pub fn reply(&mut self, token: Token, result: Result<api::Response, api::Error>) {
        self.emit(Effect::Reply { token, result });
    }

    /// Reports whether the pending writes that a strong request waits for are folded.
    pub fn collected(&mut self, token: Token, is_folded: bool) {
        self.actions.push_back(Action::Collected(token, is_folded));
    }

    /// Makes all earlier writes to the pending store durable.
    pub fn sync(&mut self, id: u64) {
        self.emit(Effect::Sync {
            store: Store::Pending,
            id,
        });
    }

    /// Makes the applied state of all groups durable.
    pub fn sync_state(&mut self, id: u64) {
        self.emit(Effect::Sync {
            store: Store::State,
            id,
        });
    }

    pub(crate) fn emit(&mut self, effect: Effect) {
        self.actions.push_back(Action::Effect(effect));
    }
}
