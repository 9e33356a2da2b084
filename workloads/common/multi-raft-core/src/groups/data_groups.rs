//! Creates and forgets the replicas of data groups, and exchanges the member heartbeats that stand
//! in for those of quiescent groups.

use quorate_raft::{Body, Index, MemberAddress, MemberId, Now, Position, Restored, Vote};

use super::Groups;
use crate::group::Group;
use crate::io::Effect;
use crate::message::PeerBody;
use crate::record::Record;
use crate::step_context::StepContext;
use crate::tombstone::GROUP_DELETED;
use crate::types::GroupId;
use crate::work::CreatedGroup;

/// What a member remembers of a data group of which it has no replica.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct AbsentReplica {
    pub(super) vote: Vote,
    pub(super) tombstone: Option<Index>,
}

impl AbsentReplica {
    pub(super) fn of(group: &Group) -> Self {
        Self {
            vote: group.raft().vote(),
            tombstone: group.tombstone(),
        }
    }
}

impl Groups {
    /// Creates an uninitialized replica if a peer's message calls for one.
    pub(super) fn join_data_group(
        &mut self,
        group: GroupId,
        from: MemberId,
        body: &PeerBody,
        now: Now,
    ) -> bool {
        let tombstone = self.absent.get(&group).and_then(|absent| absent.tombstone);
        let is_needed = match body {
            PeerBody::ReplicaRemoved { .. } => false,
            _ if tombstone == Some(GROUP_DELETED) => {
                let at = Position {
                    index: GROUP_DELETED,
                    term: 0,
                };
                self.respond(group, from, PeerBody::ReplicaRemoved { at }, now);
                false
            }
            PeerBody::Raft(message) => match message.body {
                Body::Append { .. } => true,
                // A new group may need the vote of a member that never applies its creation.
                Body::RequestVote { .. } => tombstone.is_none(),
                _ => false,
            },
            PeerBody::SnapshotOffer { .. } => true,
            _ => false,
        };
        is_needed && self.may_add(group) && self.add(group, Restored::default(), 0, now)
    }

    /// Starts a group whose state the apply of `parent` has written.
    pub(super) fn add_created(
        &mut self,
        parent: GroupId,
        created: CreatedGroup,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let id = created.group;
        assert!(
            self.shared.config.is_data_group(id),
            "a command can create only a data group"
        );
        if !self.groups.contains_key(&id) {
            self.add(id, Restored::default(), 0, now);
        }
        let campaign = self.led.contains(&parent);
        self.with_group(id, now, out, |group, ctx| {
            group.initialize(created, campaign, ctx)
        });
    }

    pub(super) fn forget_destroyed(&mut self, id: GroupId, now: Now, out: &mut Vec<Effect>) {
        self.with_group(id, now, out, |group, ctx| group.destroyed(ctx));
        let group = self
            .groups
            .remove(&id)
            .expect("a replica is destroyed once");
        let absent = AbsentReplica::of(&group);
        // The replica may have stopped between a change of term and its write.
        self.shared.records.push(Record::Vote {
            group: id,
            vote: absent.vote,
        });
        self.absent.insert(id, absent);
        self.cancel_store_flush(id);
    }

    /// Notes that a peer is alive. Returns true if the message is not for a group.
    pub(super) fn observe_peer(
        &mut self,
        from: MemberId,
        body: &PeerBody,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> bool {
        let Some(metadata) = self.shared.config.metadata_group else {
            return false;
        };
        let missed = self.shared.liveness.on_message(from, now);
        self.wake(missed, now, out);
        match *body {
            PeerBody::MemberHeartbeat { digest } => {
                let matches = self.shared.liveness.on_heartbeat(from, digest, now);
                self.respond(
                    metadata,
                    from,
                    PeerBody::MemberHeartbeatReply { matches },
                    now,
                );
            }
            PeerBody::MemberHeartbeatReply { matches: true } => {
                self.shared.liveness.on_matching_reply(from, now)
            }
            PeerBody::MemberHeartbeatReply { matches: false } => {}
            _ => return false,
        }
        true
    }

    pub(super) fn wake(
        &mut self,
        groups: impl IntoIterator<Item = GroupId>,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        for group in groups {
            self.with_group(group, now, out, |group, ctx| group.wake(ctx));
        }
    }

    pub(super) fn send_member_heartbeats(&mut self, now: Now) {
        let metadata = self
            .shared
            .config
            .metadata_group
            .expect("only data groups quiesce");
        for (to, address, digest) in self.shared.liveness.heartbeats(now, &self.shared.config) {
            self.send(
                metadata,
                to,
                address,
                PeerBody::MemberHeartbeat { digest },
                now,
            );
        }
    }

    fn respond(&mut self, group: GroupId, to: MemberId, body: PeerBody, now: Now) {
        if let Some(address) = self.shared.sender_address(to).cloned() {
            self.send(group, to, address, body, now);
        }
    }

    fn send(
        &mut self,
        group: GroupId,
        to: MemberId,
        address: MemberAddress,
        body: PeerBody,
        now: Now,
    ) {
        let mut ctx = StepContext {
            shared: &mut self.shared,
            group,
            now,
            out: &mut Vec::new(),
        };
        ctx.send(to, address, body, None);
    }
}
