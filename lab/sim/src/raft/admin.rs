//! The simulated administrator. It moves the group to the wanted membership one change at a time, and replaces lost members.

use std::collections::BTreeSet;

use quorate_group_core::{Reply, Request};
use quorate_raft::{Change, CorrelationId, MemberId, Raft, Role};

use super::GROUP;
use super::counters::Reached;
use super::world::{Event, Phase, Requester, World};
use crate::queue::{Time, ms};

/// The administrator's desired membership and pending request.
#[derive(Debug)]
pub(super) struct Admin {
    /// The slots that shall hold voters.
    pub wanted: BTreeSet<usize>,
    pub bootstrapped: bool,
    pending: Option<(CorrelationId, Time)>,
    /// Identities whose removal was requested. Like the operator, it never adds them again, because such a member takes a
    /// new identity as soon as it learns of its removal.
    removed: BTreeSet<MemberId>,
}

impl Admin {
    pub fn new(members: usize) -> Self {
        Admin {
            wanted: (0..members).collect(),
            bootstrapped: false,
            pending: None,
            removed: BTreeSet::new(),
        }
    }
}

impl World {
    pub(super) fn administrate(&mut self) {
        let overlaps = self.swarm.overlapping_changes;
        let pause = self.rng.u64(if overlaps { 1..8 } else { 5..40 });
        self.queue.after(ms(pause), Event::Admin);
        self.restart_removed();
        let now = self.now();
        let waits = self.admin.pending.is_some_and(|(_, until)| now < until);
        if waits && !(overlaps && self.admin.bootstrapped) {
            return;
        }
        if !self.admin.bootstrapped {
            return self.bootstrap();
        }
        let Some(slot) = self.leader() else { return };
        let Some(raft) = self.slots[slot]
            .process
            .as_ref()
            .and_then(|process| process.groups.raft(GROUP))
        else {
            return;
        };
        let in_progress = raft.is_joint() || !raft.configuration_committed();
        let expected = raft.configuration_index();
        if in_progress && (!self.swarm.overlapping_changes || self.rng.bool()) {
            return;
        }
        let Some(change) = self.next_change(slot) else {
            return;
        };
        if let Change::Reconfigure { remove, .. } = &change {
            self.admin.removed.extend(remove);
        }
        // Occasionally base the change on an outdated configuration.
        let expected = if self.rng.u8(..20) == 0 {
            expected.saturating_sub(1)
        } else {
            expected
        };
        self.request(slot, Request::Change { expected, change });
    }

    fn request(&mut self, slot: usize, request: Request) {
        let until = self.now() + ms(700);
        let correlation_id = self.send_request(slot, Requester::Admin, request);
        self.admin.pending = Some((correlation_id, until));
    }

    fn bootstrap(&mut self) {
        if let Some(incarnation) = self.slots[0]
            .identity
            .filter(|_| self.slots[0].process.is_some())
        {
            self.request(0, Request::Bootstrap { incarnation });
        }
    }

    pub(super) fn on_admin_reply(&mut self, correlation_id: CorrelationId, reply: Reply) {
        if self
            .admin
            .pending
            .is_some_and(|(waited, _)| waited == correlation_id)
        {
            self.admin.pending = None;
        }
        match reply {
            Reply::Done => self.admin.bootstrapped = true,
            Reply::Refused(_) => self.counters.hit(Reached::ChangeRefused),
            Reply::Unknown => {}
            reply => panic!("{reply:?} is not a valid reply to a change"),
        }
    }

    /// The member that leads the latest term.
    pub(super) fn leader(&self) -> Option<usize> {
        let leads = |slot: &usize| {
            self.raft(*slot)
                .filter(|raft| raft.role() == Role::Leader)
                .map(Raft::term)
        };
        (0..self.slots.len())
            .filter(|slot| leads(slot).is_some())
            .max_by_key(leads)
    }

    pub(super) fn raft(&self, slot: usize) -> Option<&Raft> {
        self.slots[slot].process.as_ref()?.groups.raft(GROUP)
    }

    /// The identities of the wanted slots that have one.
    pub(super) fn wanted_ids(&self) -> BTreeSet<MemberId> {
        self.admin
            .wanted
            .iter()
            .filter_map(|slot| self.slots[*slot].identity)
            .collect()
    }

    fn next_change(&mut self, leader: usize) -> Option<Change> {
        let wanted = self.wanted_ids();
        let raft = self.raft(leader)?;
        let configuration = raft.configuration().clone();
        let progress = raft.progress();
        let members: BTreeSet<MemberId> = configuration.contacts.keys().copied().collect();
        let missing: Vec<usize> =
            self.admin
                .wanted
                .iter()
                .copied()
                .filter(|slot| {
                    self.slots[*slot].identity.is_some_and(|id| {
                        !members.contains(&id) && !self.admin.removed.contains(&id)
                    }) && self.slots[*slot].process.is_some()
                })
                .collect();
        let remove: BTreeSet<MemberId> = members.difference(&wanted).copied().collect();
        let caught_up = |id: &MemberId| {
            progress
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
            let node = &self.slots[*slot];
            return Some(Change::AddLearner(node.identity?, node.contact()));
        }
        if promote.is_empty() && remove.is_empty() {
            return None;
        }
        // During a partition, removing one at a time could leave voters that cannot reach each other. No operator does that.
        let remove = if self.phase == Phase::PartialPartition || self.rng.bool() {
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
        for slot in 0..self.slots.len() {
            let Some(process) = &self.slots[slot].process else {
                continue;
            };
            let state = process.groups.state();
            use quorate_wire::MemberState;
            match state {
                MemberState::Removed if process.running.is_empty() && self.rng.u8(..4) == 0 => {
                    self.kill(slot, false);
                    self.queue.after(ms(5), Event::Start { slot });
                }
                MemberState::Damaged if process.groups.can_quarantine() && self.rng.u8(..4) > 0 => {
                    if let Some(incarnation) = self.slots[slot].identity {
                        self.send_request(
                            slot,
                            Requester::Admin,
                            Request::Quarantine { incarnation },
                        );
                    }
                }
                // A removed member may never learn of it if all its peers are gone too, so occasionally wipe it.
                MemberState::Empty | MemberState::Running
                    if !self.is_removed(slot) || self.rng.u8(..16) > 0 => {}
                MemberState::Damaged | MemberState::Empty | MemberState::Running => {
                    self.kill(slot, false);
                    self.slots[slot].wipe();
                    self.queue.after(ms(5), Event::Start { slot });
                }
                _ => {}
            }
        }
        self.watch_replacement();
    }

    /// Whether the slot is wanted but its identity was removed from the group.
    fn is_removed(&self, slot: usize) -> bool {
        let configuration = self
            .leader()
            .and_then(|leader| self.raft(leader))
            .filter(|raft| raft.configuration_committed())
            .map(Raft::configuration);
        self.admin.wanted.contains(&slot)
            && self.slots[slot].identity.is_some_and(|id| {
                self.admin.removed.contains(&id)
                    && configuration.is_some_and(|those| !those.contains(id))
            })
    }

    /// Checks whether the last lost disk has been replaced. Only then may the nemesis destroy another.
    fn watch_replacement(&mut self) {
        let Some(lost) = self.nemesis.lost else {
            return;
        };
        let Some(slot) = self.leader() else { return };
        let Some(raft) = self.raft(slot) else { return };
        let configuration = raft.configuration();
        let settled =
            raft.configuration_committed() && raft.is_ready() && !configuration.is_joint();
        let replaced = configuration.voters == self.wanted_ids()
            && self.wanted_ids().len() == self.admin.wanted.len();
        if settled && replaced && !configuration.contains(lost) {
            self.nemesis.lost = None;
            self.counters.hit(Reached::Replaced);
        }
    }

    /// Picks a new random set of wanted members.
    pub(super) fn change_wanted(&mut self) {
        if self.phase != Phase::Faults || self.nemesis.lost.is_some() {
            return;
        }
        let count = [1, 2, 3, 3, 4, 5, 6, 7][self.rng.usize(..8)];
        let mut slots: Vec<usize> = (0..self.slots.len()).collect();
        self.rng.shuffle(&mut slots);
        self.admin.wanted = slots.into_iter().take(count).collect();
    }
}
