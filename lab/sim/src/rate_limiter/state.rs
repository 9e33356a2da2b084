//! The state of a RateLimiter simulation, and its events.

use std::collections::BTreeMap;

use quorate_rate_limiter_core::admission::Outcome;
use quorate_rate_limiter_core::overrides::Override;
use quorate_rate_limiter_core::ring::{ForwardedResponse, Ring};
use quorate_rate_limiter_core::{CounterOp, Rule, Rules, Usage};

use super::admission_state::Admission;
use super::oracle::{Oracle, UsageInFlight};
use super::parameters::Parameters;
use super::process::Request;
use crate::queue::{Time, ms};

/// When requests start. Faults follow, so that they have state to lose.
pub(super) const BEGIN: Time = ms(2500);

pub(super) const HANDOVER: &str = "faults aimed at a handover";
pub(super) const LEASE: &str = "faults aimed at a quota lease";
pub(super) const RESERVATION: &str = "faults aimed at a two-phase request";

pub(super) type World = crate::harness::World<RateLimiter>;

/// The RateLimiter [`crate::Simulation`].
pub struct RateLimiter {
    pub(super) parameters: Parameters,
    pub(super) admission: Option<Admission>,
    pub(super) rules: Rules,
    /// Each committed version of the overrides, by tenant.
    pub(super) overrides: Vec<BTreeMap<String, Override>>,
    /// Each rule of a plan, with its limit as the `rate` checker reads it.
    pub(super) plan_limits: Vec<(Rule, serde_json::Value)>,
    /// The committed ring.
    pub(super) ring: Ring,
    /// The earlier rings by version, each with the time at which it was replaced.
    pub(super) old_rings: Vec<(Ring, Time)>,
    pub(super) oracle: Oracle,
    pub(super) full_restart: FullRestart,
    pub(super) lent_quota: Vec<LentQuota>,
    /// By sender and recipient: when the chunks that were sent so far have left.
    pub(super) link_busy_until: BTreeMap<(usize, usize), Time>,
    /// By counter: the requests for it, up to its highest limit unless it may be overdrawn.
    pub(super) requested_hits: BTreeMap<u128, u64>,
    pub(super) last_number: u64,
    /// When a member last used local fallback.
    pub(super) last_fallback_at: Time,
    /// The node to evict during its next ring read.
    pub(super) evict_during_read: Option<usize>,
    /// The node to shut down soon after it has rejoined the ring.
    pub(super) leave_after_join: Option<usize>,
}

/// A quota lease that its holder may still spend.
pub(super) struct LentQuota {
    /// The node and the generation of the process that has granted it.
    pub owner: usize,
    pub generation: u64,
    pub number: u64,
    pub usage: Usage,
    pub until: Time,
}

/// A scheduled event. `at` is the node.
#[derive(Debug)]
pub(crate) enum Event {
    /// Starts the clients once all members have joined. A cluster that is still forming assumes that no usage is lost.
    StartClients,
    /// A client makes a request.
    Client,
    /// A member handles or retries a request.
    Request {
        at: usize,
        request: Request,
    },
    /// A member retries the current round of a two-phase request.
    RetryRound {
        at: usize,
        request: u64,
    },
    /// A request to an owner times out.
    Timeout {
        at: usize,
        number: u64,
    },
    /// A non-voter's request to a voter fails.
    ForwardTimeout {
        at: usize,
        number: u64,
    },
    /// A member hands over the counters of a ring change.
    HandOver {
        at: usize,
    },
    /// A handover continues with the next part of the table.
    ScanBatch {
        at: usize,
    },
    /// A handover stops waiting for confirmations.
    ConfirmTimeout {
        at: usize,
        number: u64,
    },
    /// A member loses its volume, after the clients have stopped and their usage is replicated.
    LoseReplicatedVolume {
        at: usize,
    },
    /// A member replicates its long-window counters (window over an hour).
    Replicate {
        at: usize,
    },
    /// A member gossips and returns expired quota leases.
    Tick {
        at: usize,
    },
    /// A member reports to the coordinator of the protected service.
    AdmissionTick {
        at: usize,
    },
    /// A caller requests a permit, or ends its request.
    Acquire {
        at: usize,
    },
    Release {
        at: usize,
        id: u64,
        outcome: Outcome,
    },
    /// A graceful shutdown starts, or ends.
    Leave {
        at: usize,
    },
    Exit {
        at: usize,
    },
    /// The three steps of an eviction during a ring read.
    DelayRead {
        at: usize,
    },
    Evict {
        at: usize,
    },
    ReadRing {
        at: usize,
    },
}

/// A message between members.
#[derive(Clone, Debug)]
pub(crate) enum Frame {
    /// An encoded request or notification, with the oracle's record of the usage that it carries.
    Message(Vec<u8>, UsageInFlight),
    /// An encoded chunk of the handover with this number, or of a full sync.
    Chunk {
        bytes: Vec<u8>,
        usage: UsageInFlight,
        handover: Option<u64>,
    },
    /// The empty request that follows a handover's chunks on their connection, and its response.
    Confirm {
        number: u64,
        connection: u64,
    },
    Confirmed {
        number: u64,
    },
    Response(Vec<u8>),
    /// A member's report to the coordinator of the protected service, and the response.
    AdmissionReport(Vec<u8>),
    AdmissionGrant(Vec<u8>),
    /// A non-voter's encoded request, and the response. The number stands for the connection.
    ForwardedRequest(u64, Vec<u8>),
    ForwardedResponse(u64, Option<ForwardedResponse>),
}

#[derive(Default)]
pub struct FullRestart {
    /// An operation on each long-window counter.
    pub ops: BTreeMap<u128, CounterOp>,
    /// The hits that those had left before the restart. Empty in a seed without one.
    pub(super) remaining: Vec<Option<u32>>,
    /// What the counters must survive, for the message of a failure.
    pub(super) cause: &'static str,
    /// Whether that is still to come.
    pub(super) is_pending: bool,
}

impl FullRestart {
    pub fn has_begun(&self) -> bool {
        !self.remaining.is_empty()
    }
}
