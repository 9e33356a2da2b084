//! Quiescence: an idle data group stops its timers, and leaves failure detection to
//! [`crate::liveness`]. A request or a message wakes it.

use quorate_raft::{MemberId, Now, Position};

use super::Group;
use crate::liveness::PeerRole;
use crate::message::PeerBody;
use crate::step_context::StepContext;

/// A leader quiesces after this many heartbeat intervals without a request or a commit.
const IDLE_HEARTBEATS: u32 = 2;

/// Whether a group's timers run.
#[derive(Debug)]
pub(super) enum Activity {
    Awake { last_used: Now },
    Quiescent { watched: Vec<MemberId> },
}

impl Group {
    pub(crate) fn is_quiescent(&self) -> bool {
        matches!(self.activity, Activity::Quiescent { .. })
    }

    /// The time for the Raft core. Its clock never goes back, so zero stops it.
    pub(super) fn raft_time(&self, ctx: &StepContext<'_>) -> Now {
        if self.is_quiescent() {
            Now::ZERO
        } else {
            ctx.now
        }
    }

    fn is_idle(&self) -> bool {
        self.raft.is_idle()
            && self.requests.deadline().is_none()
            && self.reads.deadline().is_none()
            && !self.sender.is_busy()
    }

    /// Quiesces an idle leader whose followers are each up to date or down.
    pub(super) fn try_quiesce(&mut self, ctx: &mut StepContext<'_>) {
        let config = &ctx.shared.config;
        let idle_time = config.heartbeat_interval * IDLE_HEARTBEATS;
        let is_unused = matches!(self.activity, Activity::Awake { last_used } if ctx.now >= last_used + idle_time);
        // A degraded leader needs its ticks to transfer leadership.
        let is_healthy = ctx.shared.health.degradation().is_none();
        if !(is_unused && is_healthy && self.raft.is_ready() && self.is_idle()) {
            return;
        }
        let last = self.raft.last();
        let mut peers = Vec::new();
        for peer in self.raft.progress() {
            let silence = ctx.shared.liveness.silence(peer.id, ctx.now);
            if peer.active && peer.matched == last.index && silence <= idle_time {
                peers.push((peer.id, PeerRole::Follower));
            } else if !peer.active && silence >= config.election_timeout {
                peers.push((peer.id, PeerRole::Down));
            } else {
                return;
            }
        }
        if !self
            .raft
            .configuration()
            .is_quorum(|id| !peers.contains(&(id, PeerRole::Down)))
        {
            return;
        }
        for (to, role) in &peers {
            if *role == PeerRole::Follower {
                self.send(*to, PeerBody::Quiesce { last }, None, ctx);
            }
        }
        self.quiesce(&peers, ctx);
    }

    pub(super) fn on_quiesce(&mut self, from: MemberId, last: Position, ctx: &mut StepContext<'_>) {
        self.resume(ctx);
        let raft = &self.raft;
        let follows = raft.leader() == Some(from) && raft.term() == last.term;
        if follows && raft.last() == last && raft.configuration().contains(from) && self.is_idle() {
            self.quiesce(&[(from, PeerRole::Leader)], ctx);
        } else {
            self.send(from, PeerBody::Probe, None, ctx);
        }
    }

    fn quiesce(&mut self, peers: &[(MemberId, PeerRole)], ctx: &mut StepContext<'_>) {
        for (id, role) in peers {
            let address = self
                .member_address(*id)
                .expect("a configured member has an address");
            ctx.shared
                .liveness
                .watch(ctx.group, self.raft.last(), (*id, address), *role, ctx.now);
        }
        let watched = peers.iter().map(|(id, _)| *id).collect();
        self.activity = Activity::Quiescent { watched };
    }

    /// Wakes the group. A follower also wakes its leader, or it would time out and campaign.
    pub(crate) fn wake(&mut self, ctx: &mut StepContext<'_>) {
        if self.is_quiescent()
            && let Some(leader) = self.raft.leader().filter(|id| *id != ctx.shared.id)
        {
            self.send(leader, PeerBody::Probe, None, ctx);
        }
        self.resume(ctx);
    }

    /// Marks this replica as in use, and restarts its timers if they are stopped.
    pub(super) fn resume(&mut self, ctx: &mut StepContext<'_>) {
        let awake = Activity::Awake { last_used: ctx.now };
        let Activity::Quiescent { watched } = std::mem::replace(&mut self.activity, awake) else {
            return;
        };
        let liveness = &mut ctx.shared.liveness;
        let heard = self
            .raft
            .leader()
            .map_or(Now::ZERO, |id| liveness.leader_confirmed(id));
        self.raft.resume(ctx.now, heard);
        for peer in watched {
            liveness.unwatch(ctx.group, peer);
        }
    }
}
