//! The range counts, and the members that must not restart.

use std::collections::BTreeSet;

use quorate_wire::RestartBlocker;
use quorate_wire::kv_store::KvStoreMemberStatus;

use super::reconfigure::required_voters;
use super::{FIRST_RANGE, Placement};
use crate::node::{Context, LocalReplica};

impl Placement {
    pub fn status(&self, ctx: &Context) -> KvStoreMemberStatus {
        let led = || ranges(ctx).filter(|it| it.leader == Some(ctx.me));
        let mut required = BTreeSet::new();
        // With one replica per range, waiting would never make a restart safe.
        if self.config.replication_factor > 1 {
            for replica in led() {
                let configuration = &replica.configuration;
                let is_available = |id| replica.caught_up.contains(&id) && ctx.is_alive(id);
                let voters = required_voters(configuration, is_available);
                required.extend(voters.map(|id| &configuration.addresses[&id].name));
            }
        }
        KvStoreMemberStatus {
            ranges: ranges(ctx).count() as u64,
            leader_ranges: led().count() as u64,
            required_members: required.into_iter().cloned().collect(),
            placement: self.controller.status(),
        }
    }

    /// During an election no leader reports the required members, so each voter blocks its own
    /// restart. A range without a live quorum has none to lose.
    pub fn restart_blockers(&self, ctx: &Context) -> Vec<RestartBlocker> {
        let electing = ranges(ctx).filter(|it| {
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
}

fn ranges(ctx: &Context) -> impl Iterator<Item = &LocalReplica> {
    ctx.replicas
        .range(FIRST_RANGE..)
        .map(|(_, replica)| replica)
}
