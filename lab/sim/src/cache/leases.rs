//! Checks that a slot has one serving primary. Each side is checked against the leases that were
//! really granted, so a mistake shows even if the other side's slack would hide it.

use std::time::Duration;

use quorate_cache_core::cluster::{ProcessId, Role};

use super::state::World;

impl World {
    /// Records a grant to a running process when it is sent, whether or not it arrives.
    pub(super) fn on_grant(
        &mut self,
        from: &ProcessId,
        at: usize,
        sent: u64,
        shard: u32,
        epoch: u64,
    ) {
        let is_active = self
            .kind
            .map
            .controller
            .as_ref()
            .is_some_and(|it| it.id == *from);
        let sent_at = self.nodes[at].clock.time_of(Duration::from_micros(sent));
        assert!(
            is_active || sent_at <= self.kind.oracle.activated_at,
            "leases: {from} grants a renewal that was sent after it was deposed"
        );
        let lease = self.kind.parameters.settings.lease;
        let end = self.nodes[at]
            .clock
            .time_of(Duration::from_micros(sent) + lease);
        let truth = self.kind.oracle.epoch(shard, epoch);
        truth.lease_end = truth.lease_end.max(end);
        if truth.has_ended {
            self.check_lease_ended(shard, epoch);
        }
    }

    fn is_leased(&self, shard: u32, epoch: u64) -> bool {
        let truth = self.kind.oracle.epochs.get(&(shard, epoch));
        truth.is_some_and(|it| !it.has_resigned && self.now() < it.lease_end)
    }

    pub(super) fn check_lease_ended(&self, shard: u32, epoch: u64) {
        assert!(
            !self.is_leased(shard, epoch),
            "leases: epoch {epoch} of shard {shard} is ended while its primary holds its lease"
        );
    }

    /// Checks that a node has a lease when it answers a client or a replica's read.
    pub(super) fn check_has_lease(&self, at: usize) {
        let role = self.nodes[at].process.as_ref().map(|it| it.node.role());
        assert!(
            matches!(role, Some(Role::Primary { shard, epoch }) if self.is_leased(shard, epoch)),
            "leases: n-{at} answers as {role:?} without a lease"
        );
    }

    /// Checks that a primary would stop serving in time if it got no further message.
    pub(super) fn check_lease_end(&mut self, at: usize) {
        let now = self.now();
        let host = &self.nodes[at];
        if let Some(process) = &host.process
            && let Role::Primary { shard, epoch } = process.node.role()
        {
            let truth = self.kind.oracle.epoch(shard, epoch);
            let end = if truth.has_resigned {
                now
            } else {
                truth.lease_end.max(now)
            };
            assert!(
                process
                    .node
                    .admits(false, host.clock.monotonic(end))
                    .is_err(),
                "leases: n-{at} would serve after its lease ends at {end}"
            );
        }
    }

    /// Checks that no primary serves once most voters have been down for a lease.
    pub(super) fn check_leases_need_quorum(&mut self) {
        let settings = &self.kind.parameters.settings;
        let voters = &self.nodes[..settings.group.len()];
        let running = voters.iter().filter(|it| it.process.is_some()).count();
        let lease = settings.lease * (100 + settings.drift_percent) / 100;
        if 2 * running > voters.len()
            || u128::from(self.now() - self.kind.oracle.voter_exited_at) <= lease.as_micros()
        {
            return;
        }
        for (at, host) in self.nodes.iter().enumerate() {
            if let Some(process) = &host.process
                && let Role::Primary { .. } = process.node.role()
            {
                assert!(
                    process.node.admits(false, self.clock(at)).is_err(),
                    "leases: n-{at} serves without a quorum"
                );
                self.counters.add("leases checked without a quorum");
            }
        }
    }
}
