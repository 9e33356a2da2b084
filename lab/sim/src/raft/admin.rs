//! The Raft simulation's administrator. It moves the group to the wanted membership one change at a time, and replaces lost
//! members.

use std::collections::BTreeSet;

use quorate_multi_raft_core::{Reply, Request};
use quorate_raft::{Change, CorrelationId, MemberId, Raft};
use quorate_wire::MemberState;

use super::counters::Reached;
use super::state::{Event, Requester, Stage, World};
use crate::harness::Phase;
use crate::queue::ms;

impl World {
    pub(super) fn administrate(&mut self) {
        let overlaps = self.kind.parameters.overlapping_changes;
        let is_forming = self.now() < self.nemesis.start;
        let pause = self
            .rng
            .u64(if overlaps || is_forming { 1..8 } else { 5..40 });
        self.after(ms(pause), Event::Admin);
        if self.kind.awaits_rebuild() {
            return;
        }
        self.restart_removed();
        let now = self.now();
        let waits = self
            .kind
            .admin
            .pending
            .is_some_and(|(_, until)| now < until);
        if waits && !(overlaps && self.kind.admin.bootstrapped) {
            return;
        }
        if !self.kind.admin.bootstrapped {
            return self.bootstrap();
        }
        let Some(slot) = self.group_leader() else {
            return;
        };
        let Some(raft) = self.raft(slot) else {
            return;
        };
        let in_progress = raft.is_joint() || !raft.configuration_committed();
        let expected = raft.configuration_index();
        if in_progress && (!self.kind.parameters.overlapping_changes || self.rng.bool()) {
            return;
        }
        let Some(change) = self.next_change(slot) else {
            return;
        };
        if let Change::Reconfigure { remove, .. } = &change {
            self.kind.admin.removed.extend(remove);
        }
        // Occasionally base the change on an outdated configuration.
        let expected = if self.rng.u8(..20) == 0 {
            expected.saturating_sub(1)
        } else {
            expected
        };
        self.request_change(slot, Request::Change { expected, change });
    }

    fn request_change(&mut self, slot: usize, request: Request) {
        let until = self.now() + ms(700);
        let correlation_id = self.send_request(slot, Requester::Admin, request);
        self.kind.admin.pending = Some((correlation_id, until));
    }

    fn bootstrap(&mut self) {
        if let Some(member_id) = self.identity(0).filter(|_| self.nodes[0].process.is_some()) {
            self.request_change(0, Request::Bootstrap { member_id });
        }
    }

    pub(super) fn on_admin_reply(&mut self, correlation_id: CorrelationId, reply: Reply) {
        if self
            .kind
            .admin
            .pending
            .is_some_and(|(waited, _)| waited == correlation_id)
        {
            self.kind.admin.pending = None;
        }
        match reply {
            Reply::Done => self.kind.admin.bootstrapped = true,
            Reply::Refused(_) => self.counters.hit(Reached::ChangeRefused),
            Reply::Unknown => {}
            reply => panic!("{reply:?} is not a valid reply to a change"),
        }
    }

    /// The identity on a node's disk.
    pub(super) fn identity(&self, slot: usize) -> Option<MemberId> {
        self.nodes[slot].disk.raft.identity
    }

    /// The identities of the wanted nodes that have one.
    pub(super) fn wanted_ids(&self) -> BTreeSet<MemberId> {
        self.kind
            .admin
            .wanted
            .iter()
            .filter_map(|slot| self.identity(*slot))
            .collect()
    }

    fn next_change(&mut self, leader: usize) -> Option<Change> {
        let wanted = self.wanted_ids();
        let raft = self.raft(leader)?;
        let configuration = raft.configuration().clone();
        let progress = raft.progress();
        let members: BTreeSet<MemberId> = configuration.addresses.keys().copied().collect();
        let missing: Vec<usize> = self
            .kind
            .admin
            .wanted
            .iter()
            .copied()
            .filter(|slot| {
                self.identity(*slot).is_some_and(|id| {
                    !members.contains(&id) && !self.kind.admin.removed.contains(&id)
                }) && self.nodes[*slot].process.is_some()
            })
            .collect();
        let remove: BTreeSet<MemberId> = members.difference(&wanted).copied().collect();
        // The leader must refuse to promote a learner that lags.
        let is_early = self.phase == Phase::Faults
            && self.kind.parameters.overlapping_changes
            && self.rng.bool();
        let caught_up = |id: &MemberId| {
            is_early
                || progress
                    .iter()
                    .any(|member| member.id == *id && member.caught_up && member.active)
        };
        let promote: BTreeSet<MemberId> = configuration
            .learners
            .iter()
            .copied()
            .filter(|id| wanted.contains(id) && caught_up(id))
            .collect();
        // Adding first keeps more copies, removing first is needed when a quorum is at stake: both must work.
        let add_first = self.rng.bool();
        if let Some(slot) = missing.first().filter(|_| add_first || remove.is_empty()) {
            return Some(Change::AddLearner(
                self.identity(*slot)?,
                self.member_address(*slot),
            ));
        }
        if promote.is_empty() && remove.is_empty() {
            return None;
        }
        // During a partition, removing one at a time could leave voters that cannot reach each other. No operator does that.
        let remove = if self.kind.stage == Stage::PartialPartition || self.rng.bool() {
            remove
        } else {
            remove.into_iter().take(1).collect()
        };
        let promote = if self.rng.u8(..4) > 0 || remove.is_empty() {
            promote
        } else {
            BTreeSet::new()
        };
        Some(Change::Reconfigure { promote, remove })
    }

    /// Restarts removed members, which then take a new identity. A damaged member is quarantined or gets an empty disk.
    fn restart_removed(&mut self) {
        for slot in 0..self.nodes.len() {
            let Some(member) = &self.nodes[slot].member else {
                continue;
            };
            let state = member.groups.state();
            // A replacement would hide a member that gives up intact data.
            let has_cause = match state {
                MemberState::Damaged => self.kind.volumes[slot].damaged,
                MemberState::Removed => {
                    self.kind.volumes[slot].damaged
                        || self.kind.safety.is_removed(member.groups.id())
                }
                _ => true,
            };
            assert!(
                has_cause,
                "n-{slot} is {state:?} without a cause: {:?}",
                member.groups.reason()
            );
            match state {
                MemberState::Removed if member.io.running_tasks == 0 && self.rng.u8(..4) == 0 => {
                    self.kill(slot);
                    self.start_after(ms(5), slot);
                }
                MemberState::Damaged if member.groups.can_quarantine() && self.rng.u8(..4) > 0 => {
                    if let Some(member_id) = self.identity(slot) {
                        self.send_request(
                            slot,
                            Requester::Admin,
                            Request::Quarantine { member_id },
                        );
                    }
                }
                // A removed member may never learn of it if all its peers are gone too, so occasionally wipe it.
                MemberState::Empty | MemberState::Running
                    if !self.is_removed(slot) || self.rng.u8(..16) > 0 => {}
                MemberState::Damaged | MemberState::Empty | MemberState::Running => {
                    self.kill(slot);
                    self.wipe(slot);
                    self.start_after(ms(5), slot);
                }
                _ => {}
            }
        }
        self.watch_replacement();
    }

    /// Whether the node is wanted but its identity was removed from the group.
    fn is_removed(&self, slot: usize) -> bool {
        let configuration = self
            .group_leader()
            .and_then(|leader| self.raft(leader))
            .filter(|raft| raft.configuration_committed())
            .map(Raft::configuration);
        self.kind.admin.wanted.contains(&slot)
            && self.identity(slot).is_some_and(|id| {
                self.kind.admin.removed.contains(&id)
                    && configuration.is_some_and(|those| !those.contains(id))
            })
    }

    /// Checks whether the last lost disk has been replaced. Only then may a fault destroy another.
    fn watch_replacement(&mut self) {
        let Some(lost) = self.kind.nemesis.lost else {
            return;
        };
        let Some(slot) = self.group_leader() else {
            return;
        };
        let Some(raft) = self.raft(slot) else { return };
        let configuration = raft.configuration();
        let settled =
            raft.configuration_committed() && raft.is_ready() && !configuration.is_joint();
        let replaced = configuration.voters == self.wanted_ids()
            && self.wanted_ids().len() == self.kind.admin.wanted.len();
        if settled && replaced && !configuration.contains(lost) {
            self.kind.nemesis.lost = None;
            self.counters.hit(Reached::Replaced);
        }
    }

    /// Picks a new random set of wanted members.
    pub(super) fn change_wanted(&mut self) {
        if self.phase != Phase::Faults || self.kind.nemesis.lost.is_some() {
            return;
        }
        let count = self
            .kind
            .admin
            .wanted
            .len()
            .saturating_add_signed(self.rng.isize(-2..=2))
            .max(1);
        let mut slots: Vec<usize> = (0..self.nodes.len()).collect();
        self.rng.shuffle(&mut slots);
        self.kind.admin.wanted = slots.into_iter().take(count).collect();
    }
}
