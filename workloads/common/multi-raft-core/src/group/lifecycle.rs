//! The lifecycle of a data group's replica: uninitialized, initialized, removed, destroyed.
//!
//! A member can leave a group and return, so a removal is tied to a log index. Invariants:
//! - A data group's log never starts at index 0. Only its parent's apply or a snapshot initializes
//!   a replica, and until then the replica acknowledges no entry.
//! - A replica obeys a removal only if its log holds no later configuration.
//! - A learner is promoted only once it holds the entry that added it. So a delayed removal can
//!   destroy a learner, which gets another snapshot, but never a voter.

use quorate_raft::{
    Body, Configuration, CorrelationId, Index, Input as CoreInput, MemberId, Message, Now,
    Position, Role, SnapshotMeta,
};

use super::{FIRST_LEVEL, Group};
use crate::apply::{INITIAL_TERM, removed_members};
use crate::message::PeerBody;
use crate::request::{Refused, Reply};
use crate::step_context::StepContext;
use crate::tombstone::GROUP_DELETED;
use crate::work::{CreatedGroup, Task};

/// For how many election timeouts a new group's replica waits for its parent's apply, before it
/// asks for a snapshot.
const PARENT_WAIT_TIMEOUTS: u32 = 2;

/// The lifecycle state of a data group's replica.
#[derive(Debug, Default)]
pub(super) struct Lifecycle {
    /// The latest removal of this member's replica; see [`crate::tombstone`].
    pub(super) tombstone: Option<Index>,
    /// The first append of a new group that came before the parent's apply, and when it came.
    pub(super) early_append: Option<(MemberId, Message, Now)>,
    /// The [`crate::Request::Destroy`] that waits for the tombstone.
    pub(super) destroy_request: Option<CorrelationId>,
}

impl Group {
    /// Whether this is a data group's replica without state. It has no timers.
    pub(crate) fn is_uninitialized(&self) -> bool {
        self.is_data && self.raft.applied() == 0
    }

    pub(crate) fn tombstone(&self) -> Option<Index> {
        self.lifecycle.tombstone
    }

    /// Adopts the state that the parent group's apply has written, unless a snapshot or a removal
    /// came first.
    pub(crate) fn initialize(
        &mut self,
        created: CreatedGroup,
        campaign: bool,
        ctx: &mut StepContext<'_>,
    ) {
        if !self.is_uninitialized() || self.tombstone().is_some() {
            return;
        }
        self.level = created.level.max(FIRST_LEVEL);
        self.adopt_state(created.applied, ctx);
        if let Some((from, message, _)) = self.lifecycle.early_append.take() {
            self.step_raft(CoreInput::Receive { from, message }, ctx);
        } else if campaign {
            self.raft.campaign_at_next_tick();
        }
    }

    /// Handles what is special about a data group's messages. Returns the rest.
    pub(super) fn filter_message(
        &mut self,
        from: MemberId,
        body: PeerBody,
        ctx: &mut StepContext<'_>,
    ) -> Option<PeerBody> {
        if let PeerBody::ReplicaRemoved { at } = body {
            self.remove(at, ctx);
            return None;
        }
        if self.is_uninitialized() {
            return self.filter_while_uninitialized(from, body, ctx);
        }
        match &body {
            PeerBody::RemovalNotice => return None,
            PeerBody::Quiesce { last } => self.on_quiesce(from, *last, ctx),
            PeerBody::Probe => {
                self.notify_if_removed(from, ctx);
                if self.raft.role() == Role::Leader {
                    self.resume(ctx);
                }
            }
            // Responses to heartbeats do not keep a leader awake.
            PeerBody::Raft(Message {
                term,
                body: Body::AppendReply { result: Ok(_), .. },
            }) if *term <= self.raft.term() => {
                if self.is_quiescent() {
                    return None;
                }
            }
            PeerBody::Raft(Message {
                body: Body::RequestVote { .. },
                ..
            }) => {
                // The request is still handled: this replica may be the outdated one.
                self.notify_if_removed(from, ctx);
                self.wake(ctx);
            }
            _ if self.raft.leader() == Some(from) => self.resume(ctx),
            _ => self.wake(ctx),
        }
        Some(body)
    }

    fn filter_while_uninitialized(
        &mut self,
        from: MemberId,
        body: PeerBody,
        ctx: &StepContext<'_>,
    ) -> Option<PeerBody> {
        let mut message = match body {
            PeerBody::Raft(message) => message,
            PeerBody::SnapshotOffer { .. } | PeerBody::SnapshotChunk { .. } => return Some(body),
            _ => return None,
        };
        let was_destroyed = self.tombstone().is_some();
        match &mut message.body {
            Body::RequestVote { .. } if was_destroyed => return None,
            // The destroyed replica acknowledged these entries. The disk has lost nothing.
            Body::Append { acknowledged, .. } if was_destroyed => *acknowledged = 0,
            // A rejection would start a snapshot of the state that the parent is about to write.
            Body::Append {
                prev_term: INITIAL_TERM,
                ..
            } => {
                let (.., since) = self
                    .lifecycle
                    .early_append
                    .get_or_insert_with(|| (from, message.clone(), ctx.now));
                if ctx.now < *since + ctx.shared.config.election_timeout * PARENT_WAIT_TIMEOUTS {
                    return None;
                }
            }
            _ => {}
        }
        Some(PeerBody::Raft(message))
    }

    /// Whether a snapshot belongs to this member's present membership of the group.
    pub(super) fn is_own_snapshot(&self, snapshot: &SnapshotMeta) -> bool {
        !self.is_data
            || (snapshot.configuration.contains(self.raft.id())
                && Some(snapshot.index) > self.tombstone())
    }

    /// A learner never campaigns, so it must ask to find out that it was removed.
    pub(super) fn probe_if_leaderless(&self, ctx: &mut StepContext<'_>) {
        let raft = &self.raft;
        if !raft.is_voter() && raft.role() != Role::Leader && ctx.now >= raft.deadline() {
            self.broadcast(&PeerBody::Probe, ctx);
        }
    }

    fn broadcast(&self, body: &PeerBody, ctx: &mut StepContext<'_>) {
        for to in self.raft.configuration().members() {
            if to != ctx.shared.id {
                self.send(to, body.clone(), None, ctx);
            }
        }
    }

    fn position(&self, index: Index) -> Position {
        let term = self
            .raft
            .term_at(index)
            .expect("the entry is not compacted");
        Position { index, term }
    }

    fn notify_if_removed(&self, peer: MemberId, ctx: &mut StepContext<'_>) {
        if !self.configuration.contains(peer) && !self.raft.configuration().contains(peer) {
            let at = self.position(self.raft.applied());
            self.send(peer, PeerBody::ReplicaRemoved { at }, None, ctx);
        }
    }

    /// Tells the replicas that the configuration `next`, just applied at `index`, has removed.
    pub(super) fn notify_removed(
        &self,
        index: Index,
        next: &Configuration,
        ctx: &mut StepContext<'_>,
    ) {
        let at = self.position(index);
        for to in removed_members(&self.configuration, next) {
            if to != ctx.shared.id {
                self.send(to, PeerBody::ReplicaRemoved { at }, None, ctx);
            }
        }
    }

    pub(super) fn remove_if_not_member(&mut self, ctx: &mut StepContext<'_>) {
        if !self.self_removed
            && !self.is_uninitialized()
            && !self.configuration.contains(ctx.shared.id)
        {
            self.remove(self.position(self.raft.applied()), ctx);
        }
    }

    pub(super) fn request_destroy(
        &mut self,
        correlation_id: CorrelationId,
        removed_at: Option<Index>,
        ctx: &mut StepContext<'_>,
    ) -> Result<(), Refused> {
        if !self.is_data {
            return Err(Refused::OutOfService(
                "only a data group can be destroyed".into(),
            ));
        }
        let at = Position {
            index: removed_at.unwrap_or(GROUP_DELETED),
            term: 0,
        };
        self.remove(at, ctx);
        if !self.self_removed {
            return Err(Refused::Busy(
                "the replica has a later configuration, or is installing a snapshot".into(),
            ));
        }
        if removed_at.is_none() {
            self.broadcast(&PeerBody::ReplicaRemoved { at }, ctx);
        }
        self.lifecycle.destroy_request = Some(correlation_id);
        Ok(())
    }

    /// Takes the replica out of service, given that the committed configuration as of `at` lacks
    /// this member. Does nothing if the member may have been added since.
    fn remove(&mut self, at: Position, ctx: &mut StepContext<'_>) {
        let raft = &self.raft;
        let is_superseded = raft.configuration_index() < at.index
            || (raft.configuration_index() == at.index && !raft.configuration().contains(raft.id()))
            // Entries of an earlier term beyond a committed one will never commit.
            || raft.last().term < at.term;
        // The snapshot may be from after the member's return. If not, a peer repeats the removal.
        let may_be_installing = self.state_busy && self.receiver.is_busy();
        if !is_superseded || may_be_installing || at.index <= self.tombstone().unwrap_or(0) {
            return;
        }
        self.resume(ctx);
        self.self_removed = true;
        self.lifecycle.tombstone = Some(at.index.max(self.raft.applying()));
        self.sender.stop();
        ctx.replica_changed();
    }

    /// Destroys a removed replica. Its committed entries are applied first, because one of them
    /// may create a group in which this member still votes.
    pub(super) fn schedule_destroy(&mut self, ctx: &mut StepContext<'_>) {
        if self.state_busy {
            return;
        }
        if !self.queue.is_empty() {
            return self.schedule_apply(ctx);
        }
        self.state_busy = true;
        let tombstone = self.tombstone().expect("a removed replica has a tombstone");
        ctx.task(Task::Destroy { tombstone });
    }

    /// Answers all requests once the tombstone is durable.
    pub(crate) fn destroyed(&mut self, ctx: &mut StepContext<'_>) {
        if let Some(correlation_id) = self.lifecycle.destroy_request.take() {
            ctx.reply(correlation_id, Reply::Done);
        }
        self.retire(&Refused::NoGroup(ctx.group), ctx);
    }
}
