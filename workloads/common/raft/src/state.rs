//! The state of a Raft node. The other modules implement its behaviour.

use std::collections::BTreeMap;

use crate::config::Config;
use crate::configurations::Configurations;
use crate::disk::Disk;
use crate::io::Effect;
use crate::log::Log;
use crate::progress::Progress;
use crate::readers::{ForwardedReads, LeaderReads};
use crate::status::{Ignored, Role};
use crate::types::*;
use crate::write_latency::WriteLatency;

/// Larger terms and indexes from peers are treated as corrupt, so that arithmetic cannot overflow.
pub(crate) const MAX_INDEX_OR_TERM: u64 = 1 << 62;

/// A Raft node of one group, as a sans-io state machine.
///
/// The caller passes all available inputs to [`Raft::step`] and ends the batch with [`Raft::flush`]. `step` emits only
/// replies to requests, which need no disk or network. `flush` emits at most one [`Effect::Write`], then the messages,
/// then the committed entries. Proposals in the same batch therefore share one write, one append per follower and one
/// acknowledgement. Nothing is written, sent or committed without `flush`, which may be delayed until [`Raft::deadline`].
pub struct Raft {
    pub(crate) config: Config,
    pub(crate) now: Now,
    pub(crate) rng: fastrand::Rng,
    pub(crate) vote: Vote,
    pub(crate) log: Log,
    pub(crate) disk: Disk,
    pub(crate) write_latency: WriteLatency,
    pub(crate) configurations: Configurations,
    pub(crate) forced: Option<crate::force_quorum::Forced>,
    /// Invariant: `applied` (from [`Input::Applied`]) <= `applying` (emitted by [`Effect::Apply`]) <= `commit`.
    pub(crate) commit: Index,
    pub(crate) applying: Index,
    pub(crate) applied: Index,
    pub(crate) role: RoleState,
    /// The leader of this term, when known; this member itself when it leads.
    pub(crate) leader: Option<MemberId>,
    pub(crate) leader_heard: Now,
    /// The commit index in the latest append.
    pub(crate) leader_commit: Index,
    pub(crate) leader_clock: LeaderClock,
    pub(crate) election_deadline: Now,
    /// This member is degraded and lets others campaign first.
    pub(crate) defers_campaign: bool,
    /// The number of campaigns skipped since it last heard a leader.
    pub(crate) deferred_campaigns: u32,
    pub(crate) forwarded: ForwardedReads,
    pub(crate) transfer: Option<Transfer>,
    /// The acknowledgement that this input batch will send.
    pub(crate) ack: Option<Ack>,
    /// The latest read round acknowledged in this term.
    pub(crate) acked_read_round: u64,
    /// Messages that wait for the end of the input batch.
    pub(crate) outbox: Vec<(MemberId, Message, SendBarrier)>,
    /// Effects not yet handed to the caller.
    pub(crate) out: Vec<Effect>,
    pub(crate) ignored: BTreeMap<Ignored, u64>,
    pub(crate) reported: Reported,
}

/// Measures for how long the group has had a leader.
#[derive(Debug, Default)]
pub(crate) struct LeaderClock {
    /// Leader time since the last command in this member's log. Never more than the real time since that command.
    pub(crate) since_command: Now,
    /// Term, sender and arrival time of the last append.
    pub(crate) last_append: Option<(Term, MemberId, Now)>,
}

/// What must be durable before a message is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SendBarrier {
    /// Nothing.
    None,
    /// All writes so far, including this input batch's.
    AllWritten,
}

/// The vote responses that a candidate has received.
pub(crate) type Votes = BTreeMap<MemberId, bool>;

pub(crate) enum RoleState {
    Follower,
    PreCandidate(Votes),
    Candidate(Votes),
    Leader(Box<Leader>),
}

/// A leader's volatile state for one term.
pub(crate) struct Leader {
    pub(crate) progress: BTreeMap<MemberId, Progress>,
    /// The first entry of its term.
    pub(crate) first_index: Index,
    pub(crate) next_heartbeat: Now,
    /// Leader time since the last command before this term.
    pub(crate) leader_time: Now,
    pub(crate) heartbeat_due: bool,
    pub(crate) reads: LeaderReads,
}

impl Leader {
    pub(crate) fn new(first_index: Index, next_heartbeat: Now, led: Now) -> Self {
        let reads = LeaderReads::default();
        Self {
            progress: BTreeMap::new(),
            first_index,
            next_heartbeat,
            leader_time: led,
            heartbeat_due: true,
            reads,
        }
    }
}

/// The values whose change triggers [`Effect::Changed`].
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Reported {
    pub(crate) role: Option<Role>,
    pub(crate) term: Term,
    pub(crate) leader: Option<MemberId>,
    pub(crate) configuration: Index,
    pub(crate) configuration_committed: bool,
    pub(crate) transferee: Option<MemberId>,
}

/// One acknowledgement for all appends of an input batch.
pub(crate) struct Ack {
    pub(crate) to: MemberId,
    /// The log agrees with the leader's up to here.
    pub(crate) matched: Index,
    pub(crate) read_round: u64,
    /// The batch included a heartbeat, so a response is sent at once even if the disk is slow.
    pub(crate) prompt: bool,
}

/// A leadership transfer in progress.
pub(crate) struct Transfer {
    pub(crate) correlation_id: CorrelationId,
    pub(crate) to: MemberId,
    pub(crate) deadline: Now,
    pub(crate) timeout_now_sent: bool,
}
