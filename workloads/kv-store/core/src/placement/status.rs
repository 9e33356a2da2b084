//! The range counts, and the members that must not restart.

use std::collections::BTreeSet;

use quorate_multi_raft_core::GroupId;
use quorate_multi_raft_core::metadata::GROUP;
use quorate_wire::RestartBlocker;
use quorate_wire::kv_store::KvStoreMemberStatus;

use super::reconfigure::required_voters;
use super::{FIRST_RANGE, Placement};
use crate::context::{Context, LocalReplica};

impl Placement {
    pub fn status(&self, ctx: &Context) -> KvStoreMemberStatus {
        let mut required = BTreeSet::new();
        // With one replica per range, waiting would never make a restart safe.
        if self.config.replication_factor > 1 {
            let replicas = self.replicas_at_risk(ctx).into_iter();
            for replica in replicas.filter(|it| it.leader == Some(ctx.me)) {
                let configuration = &replica.configuration;
                let is_available = |id| replica.caught_up.contains(&id) && ctx.is_alive(id);
                let voters = required_voters(configuration, is_available);
                required.extend(voters.map(|id| &configuration.addresses[&id].name));
            }
        }
        KvStoreMemberStatus {
            ranges: ctx.replicas.len() as u64 - u64::from(ctx.replicas.contains_key(&GROUP)),
            leader_ranges: self.agent.leader_count() as u64,
            required_members: required.into_iter().cloned().collect(),
            restoring: self.is_restoring(),
            placement: self.controller.status(),
        }
    }

    /// During an election no leader reports the required members, so each voter blocks its own
    /// restart. A range without a live quorum has none to lose.
    pub fn restart_blockers(&self, ctx: &Context) -> Vec<RestartBlocker> {
        let electing = self.replicas_at_risk(ctx).into_iter().filter(|it| {
            it.leader.is_none_or(|id| !ctx.is_alive(id))
                && it.configuration.voters.contains(&ctx.me)
                && it.configuration.is_quorum(|id| ctx.is_alive(id))
        });
        let count = electing.count();
        Vec::from_iter((count > 0).then(|| RestartBlocker {
            code: "RangeElection".into(),
            message: format!("{count} of its ranges are electing a leader"),
            blocks_rollback: false,
        }))
    }

    pub(super) fn update_at_risk(&mut self, group: GroupId, ctx: &Context) {
        let is_at_risk = ctx.replicas.get(&group).is_some_and(|it| {
            let mut required = required_voters(&it.configuration, |id| it.caught_up.contains(&id));
            it.leader
                .is_none_or(|id| id == ctx.me && required.next().is_some())
        });
        if is_at_risk {
            self.at_risk.insert(group);
        } else {
            self.at_risk.remove(&group);
        }
    }

    /// The replicas that may block a restart. A healthy cluster has none.
    fn replicas_at_risk<'a>(&self, ctx: &'a Context) -> Vec<&'a LocalReplica> {
        if ctx.peers.ids().all(|id| ctx.is_alive(id)) {
            self.at_risk
                .iter()
                .map(|group| &ctx.replicas[group])
                .collect()
        } else {
            ctx.replicas
                .range(FIRST_RANGE..)
                .map(|(_, it)| it)
                .collect()
        }
    }
}
