//! Checks each command that changes the cluster metadata: its preconditions, and the step that it
//! makes in every partition.

use std::collections::BTreeSet;

use quorate_commit_log_core::PartitionId;
use quorate_commit_log_core::cluster::{ClusterMetadata, Command, LogEnd, PartitionState};

use super::state::World;
use crate::harness::Phase;

/// One partition before and after a command.
pub struct Transition<'a> {
    pub command: &'a Command,
    pub before: &'a ClusterMetadata,
    pub after: &'a ClusterMetadata,
    pub topic: &'a str,
    pub old: &'a PartitionState,
    pub new: &'a PartitionState,
}

fn candidates(state: &PartitionState) -> impl Iterator<Item = i32> {
    state
        .isr
        .iter()
        .chain(&state.elr)
        .chain(state.unverified.keys())
        .copied()
}

fn is_candidate(state: &PartitionState, broker: i32) -> bool {
    candidates(state).any(|it| it == broker)
}

/// A log without an epoch has no records, and only its end can be compared.
fn is_longest(own: &LogEnd, others: Vec<&LogEnd>) -> bool {
    let (known, empty): (Vec<&LogEnd>, Vec<_>) =
        others.into_iter().partition(|it| it.last_epoch >= 0);
    let best = known.iter().map(|it| (it.last_epoch, it.end)).max();
    empty.iter().all(|it| it.end <= own.end)
        && best.is_none_or(|best| match own.last_epoch {
            0.. => best <= (own.last_epoch, own.end),
            _ => best.1 <= own.end,
        })
}

impl Transition<'_> {
    pub fn check(&self) {
        self.check_leader();
        self.check_registration();
        if self.old != self.new {
            self.require(
                self.new.revision > self.old.revision,
                "metadata: the revision stays",
            );
            if !matches!(self.command, Command::ElectUnclean(_)) {
                self.check_candidates();
                self.check_election();
            }
        }
    }

    fn require(&self, holds: bool, violation: &str) {
        let Self {
            command,
            topic,
            old,
            new,
            ..
        } = self;
        assert!(
            holds,
            "{violation}: {topic} goes from {old:?} to {new:?} by {command:?}"
        );
    }

    fn check_leader(&self) {
        let Self {
            before,
            after,
            old,
            new,
            ..
        } = *self;
        let session = |metadata: &ClusterMetadata, broker: i32| {
            metadata.brokers.get(&broker).map(|it| it.session)
        };
        self.require(
            new.epoch > old.epoch
                || new.epoch == old.epoch
                    && session(before, old.leader) == session(after, new.leader),
            "epochs: an epoch has two leader processes",
        );
        self.require(
            new.isr.iter().all(|it| after.is_live(*it)),
            "metadata: a fenced broker is in the ISR",
        );
        if new.leader == PartitionState::NO_LEADER {
            self.require(
                !new.isr.union(&new.elr).any(|it| after.is_live(*it)),
                "failover: an eligible replica is not elected",
            );
        } else {
            self.require(
                new.isr.contains(&new.leader),
                "metadata: the leader is out of sync",
            );
        }
    }

    fn check_registration(&self) {
        let Command::Register(register) = self.command else {
            return;
        };
        let new = self.new;
        let broker = register.broker;
        if self.has_new_disk(broker) {
            self.require(
                !is_candidate(new, broker),
                "metadata: an empty disk could be elected",
            );
        } else if register.ends.is_some() && new.leader != broker {
            self.require(
                !new.isr.contains(&broker) && !new.elr.contains(&broker),
                "metadata: a log is trusted after a power loss",
            );
        }
    }

    fn has_new_disk(&self, broker: i32) -> bool {
        let old = self.before.brokers.get(&broker);
        old.is_some_and(|it| it.incarnation != self.after.brokers[&broker].incarnation)
    }

    fn check_candidates(&self) {
        let Self {
            command,
            before,
            old,
            new,
            ..
        } = *self;
        self.require(
            new.replicas
                .iter()
                .filter(|it| is_candidate(new, **it))
                .count()
                == candidates(new).count(),
            "metadata: the candidates are not distinct replicas",
        );
        for broker in candidates(new).filter(|it| !is_candidate(old, *it)) {
            self.require(
                matches!(command, Command::AlterIsr(change) if change.isr.contains_key(&broker)),
                "unclean election: a replica becomes eligible without its leader's proposal",
            );
        }
        let min_isr = before.topics[self.topic].min_isr as usize;
        for broker in candidates(old).filter(|it| !is_candidate(new, *it)) {
            let may_leave = match command {
                Command::Reassign(it) if it.target.is_none() => new.isr.len() >= min_isr,
                _ if !new.replicas.contains(&broker) => new.isr.len() == new.replicas.len(),
                Command::AlterIsr(_) => new.isr.len() >= min_isr,
                Command::ReplicaFailed(it) => it.broker == broker && candidates(new).count() > 0,
                _ => self.has_new_disk(broker),
            };
            self.require(may_leave, "metadata: a complete replica is given up");
        }
    }

    /// A log that may have lost its tail leads only if it is the longest of at least two.
    fn check_election(&self) {
        let Self {
            command,
            after,
            old,
            new,
            ..
        } = *self;
        let has_lost_power = matches!(command, Command::Register(it) if it.broker == new.leader && it.ends.is_some());
        let reported = old.unverified.get(&new.leader).filter(|_| !has_lost_power);
        if !has_lost_power && reported.is_none() || matches!(command, Command::AlterIsr(_)) {
            return;
        }
        let compared = new.unverified.iter().filter(|(it, _)| after.is_live(**it));
        self.require(
            compared.clone().count() > 0 || candidates(new).count() == 1,
            "unclean election: an unverified log is compared with no other",
        );
        self.require(
            reported.is_none_or(|own| is_longest(own, compared.map(|(_, it)| it).collect())),
            "unclean election: a shorter unverified log leads",
        );
    }
}

impl World {
    /// Checks that a command which has taken effect was not stale.
    pub(super) fn check_preconditions(&mut self, command: &Command, before: &ClusterMetadata) {
        let session = |broker: i32| before.brokers.get(&broker).map_or(0, |it| it.session);
        let is_current = match command {
            Command::Bootstrap(_) => before.version == 0,
            Command::Resize(size) => size.generation > before.size.generation,
            Command::Fence(it) | Command::Unfence(it) => it.session == session(it.broker),
            Command::ReplicaFailed(it) => it.session == session(it.broker),
            Command::Register(it) => {
                self.check_power_loss_report(it.broker as usize, it.ends.is_some());
                it.replaces == session(it.broker)
            }
            Command::AlterIsr(it) => {
                let (_, topic) = before.topic(it.topic).expect("its partition has changed");
                let old = &topic.partitions[it.index as usize];
                if it.isr.len() == 1 && old.isr.len() > 1 {
                    self.check_checkpoint(
                        old.leader as usize,
                        PartitionId {
                            topic: it.topic,
                            index: it.index,
                        },
                    );
                }
                let is_only_slow =
                    self.kind.parameters.slowness > 0 && self.phase < Phase::Draining;
                assert!(
                    !is_only_slow || old.isr.iter().all(|broker| it.isr.contains_key(broker)),
                    "slow cluster: a healthy follower leaves the ISR of {old:?} by {it:?}"
                );
                let mut joining = it
                    .isr
                    .iter()
                    .filter(|(broker, _)| !old.isr.contains(*broker));
                (it.epoch, it.revision) == (old.epoch, old.revision)
                    && joining.all(|(broker, caught_up)| *caught_up == session(*broker))
            }
            _ => true,
        };
        assert!(
            is_current,
            "metadata: a stale command takes effect: {command:?}"
        );
    }

    fn check_power_loss_report(&mut self, at: usize, is_reported: bool) {
        let power_losses = self.nodes[at].disk.power_losses;
        let is_running = self.is_registered(at);
        let known = self.kind.faults.known_power_losses.entry(at).or_default();
        assert!(
            is_reported || !is_running || *known >= power_losses,
            "registration: broker {at} does not report its power loss"
        );
        *known = power_losses.max(*known);
    }

    /// Checks that the previous version could read the metadata until the upgrade is complete.
    pub(super) fn check_feature_level(&mut self, command: &Command) {
        let is_upgrading = self.now() < self.kind.parameters.upgrade_at;
        assert!(
            !(is_upgrading && matches!(command, Command::BeginRequest(_))),
            "upgrade: the metadata uses a feature level that is not enabled: {command:?}"
        );
        self.counters
            .add_if("metadata checked before an upgrade", is_upgrading);
    }

    /// Checks that the partitions of new topics span as many zones as the live brokers allow.
    pub(super) fn check_placement(&mut self, before: &ClusterMetadata, after: &ClusterMetadata) {
        let zone = |broker: &i32| &after.brokers[broker].zone;
        let available: BTreeSet<_> = before
            .brokers
            .keys()
            .filter(|it| before.is_live(**it) && after.is_live(**it))
            .filter(|it| before.size.includes(**it) && after.size.includes(**it))
            .map(zone)
            .collect();
        let created = after
            .topics
            .iter()
            .filter(|(name, _)| !before.topics.contains_key(*name));
        for partition in created.flat_map(|(_, topic)| &topic.partitions) {
            let zones: BTreeSet<_> = partition.replicas.iter().map(zone).collect();
            assert!(
                zones.len() >= available.len().min(partition.replicas.len()),
                "placement: a new partition is in {zones:?} of {available:?}"
            );
            self.counters.add("placements checked");
        }
    }
}
