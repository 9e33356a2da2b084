//! Manages a simulated Raft group as the operator does: bootstraps it, adds and promotes members, removes those whose disk was
//! replaced, and raises the feature level (like Kafka's `metadata.version`). Every request is idempotent or conditional, so
//! replies are ignored.

use std::collections::BTreeSet;

use quorate_multi_raft_core::metadata::GROUP;
use quorate_multi_raft_core::{GroupId, Request};
use quorate_raft::{Change, CorrelationId, MemberId};

use crate::harness::world::{Event, Kind, World};
use crate::queue::{Time, ms};

/// Request ids from this one on belong to the harness.
pub(super) const FIRST_ADMIN_REQUEST: CorrelationId = 1 << 63;
const RECONCILE_INTERVAL: Time = ms(10);

/// The result of comparing the group with what it should be.
enum Step {
    Send(usize, Request),
    Wait,
    Done,
}

impl<K: Kind> World<K> {
    /// Fault: the Raft leader transfers leadership to a random member.
    pub fn transfer_leadership(&mut self, _: usize) {
        if let Some(leader) = self.group_leader() {
            let members = self.group().config.voters();
            let to = self.nodes[self.rng.usize(..members)].disk.raft.identity;
            self.admin_request(leader, GROUP, Request::Transfer { to });
        }
    }

    /// Reconciles until the group is complete.
    pub(super) fn schedule_reconcile(&mut self) {
        let group = self.group();
        if group.config.is_managed && !std::mem::replace(&mut group.admin.is_scheduled, true) {
            self.queue.after(RECONCILE_INTERVAL, Event::ReconcileGroup);
        }
    }

    pub(in crate::harness) fn reconcile_group(&mut self) {
        let (now, group) = (self.now(), self.group());
        group.admin.is_scheduled = false;
        let is_upgrading = now < group.config.upgrade_at;
        let (members, level) = (
            group.config.voters(),
            group.config.feature_level - u32::from(is_upgrading),
        );
        let step = match group.led_term {
            0 => self.bootstrap_step(),
            _ => self.membership_step(members, level),
        };
        match step.unwrap_or(Step::Wait) {
            Step::Send(at, request) => self.admin_request(at, GROUP, request),
            Step::Done if !is_upgrading => return,
            Step::Wait | Step::Done => {}
        }
        self.schedule_reconcile();
    }

    fn bootstrap_step(&self) -> Option<Step> {
        let member_id = self.nodes[0].disk.raft.identity?;
        Some(Step::Send(0, Request::Bootstrap { member_id }))
    }

    fn membership_step(&self, members: usize, level: u32) -> Option<Step> {
        let leader = self.group_leader()?;
        let raft = self.raft(leader)?;
        if !raft.is_ready() || raft.is_joint() || !raft.configuration_committed() {
            return None;
        }
        let (current, expected) = (raft.configuration(), raft.configuration_index());
        let send = |change| Some(Step::Send(leader, Request::Change { expected, change }));
        let identities =
            (0..members).filter_map(|at| Some((self.nodes[at].disk.raft.identity?, at)));
        let wanted: BTreeSet<MemberId> = identities.clone().map(|(id, _)| id).collect();
        let known = current.addresses.keys().copied();
        let remove: BTreeSet<_> = known.filter(|id| !wanted.contains(id)).collect();
        let progress = raft.progress().into_iter();
        let caught_up = progress
            .filter(|it| it.caught_up && it.active)
            .map(|it| it.id);
        let promote: BTreeSet<_> = caught_up
            .filter(|id| current.learners.contains(id) && wanted.contains(id))
            .collect();
        if !promote.is_empty() || !remove.is_empty() {
            return send(Change::Reconfigure { promote, remove });
        }
        if let Some((id, at)) = identities.clone().find(|(id, _)| !current.contains(*id)) {
            return send(Change::AddLearner(id, self.member_address(at)));
        }
        let status = self.nodes[leader].member.as_ref()?.groups.status(GROUP)?;
        if status.level < level {
            return Some(Step::Send(leader, Request::RaiseLevel { level }));
        }
        (current.voters == wanted).then_some(Step::Done)
    }

    /// Sends a request whose reply is ignored.
    pub fn admin_request(&mut self, at: usize, group: GroupId, request: Request) {
        let admin = &mut self.group().admin;
        admin.requests += 1;
        let id = FIRST_ADMIN_REQUEST + admin.requests;
        self.replica_request(at, group, id, request);
    }
}
