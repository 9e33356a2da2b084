//! Checks the simulated Raft group's availability during a partial network partition. Some links are cut for seconds, possibly
//! one way, and nothing else fails. A fully connected majority must have a working leader, whatever the other members send or
//! receive.

use std::collections::BTreeSet;

use quorate_raft::{MemberId, Role};

use super::counters::Reached;
use super::oracle::is_quorum;
use super::state::{PartialPartition, Stage, World};
use crate::queue::{Time, ms};

/// How long the links are cut.
const PARTITION_DURATION: Time = ms(2500);

/// How long the group may be without a leader.
const MAX_LEADERLESS: Time = ms(2000);

/// How long to wait for a healthy group before skipping this phase. Recovery is checked after all faults end.
const SETUP_TIMEOUT: Time = ms(3000);

/// Which links between the majority and the others are cut, and those among the others.
#[derive(Clone, Copy, Debug)]
enum CutLinks {
    /// The minority can send but not receive.
    Inbound,
    /// The minority can receive but not send.
    Outbound,
    /// Each link is cut at random.
    Some,
}

impl World {
    /// Clears all faults but those of messages. The links are cut once the group is healthy.
    pub(super) fn begin_partial_partition(&mut self) {
        self.enter(Stage::PartialPartition);
        self.clear_member_faults();
        self.network.has_message_faults = true;
    }

    pub(super) fn step_partial_partition(&mut self) {
        let now = self.now();
        match &self.kind.partial_partition {
            None if self.membership_problem().is_none() && self.all_can_vote() => self.cut_links(),
            None if now - self.phase_since > SETUP_TIMEOUT => self.begin_recovery(),
            None => {}
            Some(partition) if now >= partition.until => {
                self.grow_again();
                self.begin_recovery();
            }
            Some(_) => {
                if self.membership_problem().is_none() && self.all_can_vote() {
                    self.grow_again();
                }
                self.check_has_leader();
            }
        }
    }

    /// Whether every wanted member can vote in a committed configuration. While a damaged member awaits replacement, the
    /// others all need each other. A member that has not learned of a smaller configuration asks former voters for votes.
    fn all_can_vote(&self) -> bool {
        let leader = self.group_leader().and_then(|slot| self.raft(slot));
        let mut wanted = self.kind.admin.wanted.iter();
        leader.is_some_and(|leader| leader.configuration_committed())
            && wanted.all(|slot| self.raft(*slot).is_some())
    }

    fn cut_links(&mut self) {
        let now = self.now();
        let mut voters: Vec<usize> = self.kind.admin.wanted.iter().copied().collect();
        self.rng.shuffle(&mut voters);
        if let Some(leader) = self.group_leader().filter(|_| self.rng.bool()) {
            // Make the leader the last candidate for the majority.
            voters.sort_by_key(|slot| *slot == leader);
        }
        let (min, all) = (voters.len() / 2 + 1, voters.len());
        let many = if min < all {
            self.rng.usize(min..all)
        } else {
            all
        };
        let majority: BTreeSet<usize> = voters.into_iter().take(many).collect();
        let cut = [CutLinks::Inbound, CutLinks::Outbound, CutLinks::Some][self.rng.usize(..3)];
        for from in 0..self.nodes.len() {
            for to in (0..self.nodes.len()).filter(|to| *to != from) {
                let (heard, hears) = (majority.contains(&from), majority.contains(&to));
                let is_cut = match cut {
                    _ if heard && hears => false,
                    CutLinks::Inbound => !hears,
                    CutLinks::Outbound => !heard,
                    CutLinks::Some => self.rng.bool(),
                };
                if is_cut {
                    self.network.cut_link(from, to);
                }
            }
        }
        self.counters.hit(Reached::PartialPartition);
        self.trace.event(now, &[8, many as u64], || {
            format!("-- {majority:?} are connected, the others: {cut:?}")
        });
        let whole = self.shrink(&majority);
        self.kind.partial_partition = Some(PartialPartition {
            until: now + PARTITION_DURATION,
            last_led: now,
            restore_members: whole,
        });
    }

    /// Often shrinks the group to one member of the majority, to regrow it later. Only a leader in the majority does this:
    /// with another leader's unfinished change, all three of a majority of five could be needed.
    fn shrink(&mut self, majority: &BTreeSet<usize>) -> Option<BTreeSet<usize>> {
        let leads = self
            .group_leader()
            .is_some_and(|slot| majority.contains(&slot));
        if majority.len() < 2 || !leads || self.rng.bool() {
            return None;
        }
        let one = majority.iter().copied().take(1).collect();
        Some(std::mem::replace(&mut self.kind.admin.wanted, one))
    }

    fn grow_again(&mut self) {
        if let Some(whole) = self
            .kind
            .partial_partition
            .as_mut()
            .and_then(|it| it.restore_members.take())
        {
            self.kind.admin.wanted = whole;
            self.counters.hit(Reached::ShrunkWhilePartitioned);
        }
    }

    /// Asserts that the group is not without a leader and responsive quorum for too long.
    fn check_has_leader(&mut self) {
        let now = self.now();
        let leads = (0..self.nodes.len())
            .filter_map(|slot| self.raft(slot))
            .any(|raft| {
                let active: BTreeSet<MemberId> = raft
                    .progress()
                    .into_iter()
                    .filter(|member| member.active)
                    .map(|member| member.id)
                    .collect();
                let responds = |id: &MemberId| *id == raft.id() || active.contains(id);
                raft.role() == Role::Leader
                    && raft.is_ready()
                    && is_quorum(raft.configuration(), responds)
            });
        let Some(partition) = &mut self.kind.partial_partition else {
            return;
        };
        if leads {
            partition.last_led = now;
        }
        assert!(
            now - partition.last_led <= MAX_LEADERLESS,
            "availability: a majority is connected but has had no leader for {} ms",
            (now - partition.last_led) / 1000
        );
    }
}
