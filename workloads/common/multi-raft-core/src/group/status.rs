//! Status and readiness of one Raft group, and its restart blockers (reasons to postpone this member's restart).

use std::collections::BTreeMap;

use quorate_raft::{Configuration, Index, MemberId, MemberProgress, Now, Role};
use quorate_wire as wire;

use super::{Group, is_member};
use crate::catch_up_status::{Work, WorkProgress};
use crate::config::Config;
use crate::replica::ReplicaStatus;
use crate::step_context::{Shared, StepContext};
use crate::types::GroupId;

/// A period in which a replica is beyond the lag bound.
#[derive(Debug)]
pub(super) struct Lag {
    since: Now,
    /// The applied index at that time.
    from: Index,
    /// It has lasted for an election timeout, so it is more than a burst of writes.
    is_lasting: bool,
}

impl Group {
    pub(super) fn update_lag(&mut self, ctx: &StepContext<'_>) {
        let (raft, config) = (&self.raft, &ctx.shared.config);
        if raft.group_commit() - raft.applied() <= config.lag_bound_entries {
            self.lag = None;
            return;
        }
        let lag = self.lag.get_or_insert(Lag {
            since: ctx.now,
            from: raft.applied(),
            is_lasting: false,
        });
        lag.is_lasting = ctx.now >= lag.since + config.election_timeout;
    }

    /// This replica's work on snapshots and catch-up.
    pub(crate) fn work(&self) -> impl Iterator<Item = WorkProgress> + '_ {
        let catching_up = self.lag.as_ref().filter(|lag| lag.is_lasting).map(|lag| {
            let total = self.raft.group_commit().saturating_sub(lag.from);
            (
                Work::CatchingUp,
                self.raft.applied() - lag.from,
                Some(total),
            )
        });
        let own = self.receiver.progress().or(catching_up);
        own.into_iter().chain(self.sender.progress())
    }

    /// The approximate size of the offloaded entries.
    pub(crate) fn offloaded_bytes(&self) -> u64 {
        self.offloaded.bytes_after(0)
    }

    /// Whether [`Group::work`] or [`Group::offloaded_bytes`] has anything to report.
    pub(crate) fn has_catch_up_status(&self) -> bool {
        !self.self_removed && (!self.offloaded.is_empty() || self.work().next().is_some())
    }

    pub(crate) fn replica_status(&self) -> Option<ReplicaStatus> {
        let raft = &self.raft;
        (!self.self_removed && !self.is_uninitialized()).then(|| ReplicaStatus {
            term: raft.term(),
            leader: raft.leader(),
            configuration: self.configuration.clone(),
            configuration_index: self.configuration_index,
            is_reconfiguring: raft.is_joint()
                || raft.configuration_index() != self.configuration_index,
            caught_up: self.caught_up.clone(),
            level: self.level,
            applied: raft.applied(),
        })
    }

    pub(super) fn update_caught_up(&mut self, ctx: &mut StepContext<'_>) {
        let peers = self.raft.progress().into_iter();
        let caught_up = peers
            .filter(|peer| peer.active && peer.caught_up && !peer.needs_snapshot)
            .map(|peer| peer.id)
            .chain((self.raft.role() == Role::Leader).then_some(ctx.shared.id))
            .collect();
        if self.caught_up != caught_up {
            self.caught_up = caught_up;
            ctx.replica_changed();
        }
    }

    pub(crate) fn status(&self, group: GroupId, config: &Config) -> wire::GroupStatus {
        let raft = &self.raft;
        let learner = raft.configuration().learners.contains(&raft.id());
        let role = match raft.role() {
            Role::Follower if learner => wire::Role::Learner,
            Role::Follower => wire::Role::Follower,
            Role::PreCandidate => wire::Role::PreCandidate,
            Role::Candidate => wire::Role::Candidate,
            Role::Leader => wire::Role::Leader,
        };
        wire::GroupStatus {
            group,
            role,
            term: raft.term(),
            leader: raft.leader().map(|leader| leader.to_string()),
            last: raft.last_index(),
            commit: raft.commit(),
            applied: raft.applied(),
            caught_up: self.caught_up(config),
            // The feature level: the version of the formats and commands that the group may use.
            level: self.level,
            configuration: self.configuration_status(config),
        }
    }

    /// Whether this member knows a leader and has applied to within the lag bound of the leader's commit index.
    pub(crate) fn caught_up(&self, config: &Config) -> bool {
        let raft = &self.raft;
        let lag = raft.group_commit().saturating_sub(raft.applied());
        raft.leader().is_some()
            && is_member(raft.configuration(), raft.id())
            && lag <= config.lag_bound_entries
    }

    /// Whether it can serve: a voter that has caught up, at the minimum feature level or above.
    pub(crate) fn ready(&self, shared: &Shared) -> bool {
        !self.self_removed
            && self.raft.is_voter()
            && self.caught_up(&shared.config)
            && self.level >= shared.min_level
    }

    /// What a restart of this member would interrupt.
    pub(crate) fn blockers(&self, group: GroupId, config: &Config) -> Vec<wire::RestartBlocker> {
        let blocker = |code: &str, message: String| wire::RestartBlocker {
            code: code.into(),
            message,
            // `true` would mean that the others cannot do without this member. These blockers only ask for a delay.
            blocks_rollback: false,
        };
        let raft = &self.raft;
        let mut blockers = Vec::new();
        if raft.role() == Role::Leader && !raft.is_single_voter() {
            blockers.push(blocker(
                "Leader",
                format!("it leads group {group}: hand leadership over first"),
            ));
        }
        if self.receiver.is_busy() || !self.caught_up(config) {
            blockers.push(blocker(
                "CatchingUp",
                format!("it has not caught up in group {group}"),
            ));
        }
        if self.sender.is_busy() {
            blockers.push(blocker(
                "SendingSnapshot",
                format!("it is sending a snapshot of group {group}"),
            ));
        }
        if raft.is_joint() {
            blockers.push(blocker(
                "JointConfiguration",
                format!("group {group} is changing its voters"),
            ));
        }
        blockers
    }

    fn configuration_status(&self, config: &Config) -> wire::ConfigurationStatus {
        let raft = &self.raft;
        let configuration = raft.configuration();
        let progress: BTreeMap<MemberId, MemberProgress> = raft
            .progress()
            .into_iter()
            .map(|progress| (progress.id, progress))
            .collect();
        let leads = raft.role() == Role::Leader;
        let member = |id: &MemberId| {
            let member_address = configuration.addresses.get(id).cloned().unwrap_or_default();
            let own = (leads && *id == raft.id()).then(|| (raft.durable(), self.caught_up(config)));
            let (matched, caught_up) = progress
                .get(id)
                .map(|known| (known.matched, known.caught_up && known.active))
                .or(own)
                .unzip();
            wire::ConfiguredMember {
                id: id.to_string(),
                name: member_address.name,
                address: member_address.address,
                suffrage: suffrage(configuration, *id),
                match_index: matched,
                caught_up,
            }
        };
        let Configuration {
            voters,
            outgoing,
            learners,
            ..
        } = configuration;
        let members: std::collections::BTreeSet<&MemberId> =
            voters.iter().chain(outgoing).chain(learners).collect();
        wire::ConfigurationStatus {
            index: raft.configuration_index(),
            committed: raft.configuration_committed(),
            joint: raft.is_joint(),
            members: members.into_iter().map(member).collect(),
        }
    }
}

/// Whether a member is a voter or a learner, or gains or loses its vote in a joint configuration.
fn suffrage(configuration: &Configuration, id: MemberId) -> wire::Suffrage {
    let (incoming, outgoing) = (
        configuration.voters.contains(&id),
        configuration.outgoing.contains(&id),
    );
    match (incoming, outgoing) {
        (true, false) if !configuration.outgoing.is_empty() => wire::Suffrage::Incoming,
        (true, _) => wire::Suffrage::Voter,
        (false, true) => wire::Suffrage::Outgoing,
        (false, false) => wire::Suffrage::Learner,
    }
}
