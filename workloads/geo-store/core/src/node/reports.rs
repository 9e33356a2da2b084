//! Report rounds in a GeoStore. Every member periodically tells every other one which updates it has on disk. Recovery,
//! handoff, anti-entropy, stability and divergence all follow from these reports.

use std::time::Duration;

use quorate_store::{Read, StateError};

use super::message::{Message, Report};
use super::state::Node;
use crate::causal::Actor;
use crate::partition_set::PartitionSet;

pub(super) const ROUND_INTERVAL: Duration = Duration::from_millis(200);

impl<S: Read> Node<S> {
    pub(super) fn run_round(&mut self) -> Result<(), StateError> {
        // A move sends reports, which still belong to the last round.
        self.advance_migration()?;
        self.round += 1;
        self.round_at = self.now.monotonic;
        self.round_unix_ms = self.now.unix_ms;
        self.forget_departed_peers();
        // A sole member needs no masks.
        self.replica.set_uses_masks(!self.peers.is_empty());
        let is_in_transit = !self.in_transit().is_empty();
        let knows_all_replicas = !self.has_unknown_replicas();
        for partition in self.all_partitions() {
            let now_ms = self.now.unix_ms;
            let is_resetting =
                !is_in_transit && self.replica.reset_hidden_counters(partition, now_ms)?;
            self.replicate_resets();
            if self.owned.contains(partition) {
                self.observe_lag(partition);
                if !is_in_transit {
                    self.maintain(partition)?;
                }
            } else if !is_in_transit && !is_resetting {
                self.hand_off(partition);
            }
            let (at_ms, history) = (
                self.now_ms(),
                &mut self.partitions[usize::from(partition)].history,
            );
            history.record(self.replica.version(partition), self.round, at_ms);
            history.merkle_root = self.replica.tree(partition).root();
            if knows_all_replicas && !is_in_transit {
                self.advance_stability(partition);
            }
        }
        self.divergence = self.measure_divergence();
        self.save_stability();
        self.send_reports();
        Ok(())
    }

    pub(super) fn send_reports(&mut self) {
        // Deltas go first, so that a peer does not take those of this round for lost.
        self.send_deltas();
        (0..self.peers.len()).for_each(|index| self.send_report(index));
    }

    pub(super) fn send_report(&mut self, to: usize) {
        let peer = &self.peers[to];
        let since = peer.acked_round;
        let changes = |partition| {
            self.state(partition)
                .history
                .changes_since(partition, since)
        };
        let serving: PartitionSet = self
            .all_partitions()
            .filter(|it| self.serves(*it))
            .collect();
        let report = Report {
            round: self.round,
            since,
            acked_actor: peer.actor().unwrap_or(0),
            acked_round: peer.report.round,
            versions: self.all_partitions().filter_map(changes).collect(),
            merkle_roots: self
                .partitions
                .iter()
                .map(|state| state.history.merkle_root)
                .collect(),
            owned: self.owned.0,
            serving: serving.0,
            topology: self.topology_digest,
            ring_members: self.placement.members,
            replication_factor: self.placement.replication_factor,
            divergence: self.divergence.clone(),
            unix_ms: Some(self.round_unix_ms),
            uncopied: self.uncopied().0,
            allows_redis_types: true,
            is_yielding: self.is_yielding(),
            migration: Some(self.migration_report(peer)),
            monotonic_ms: Some(self.now.monotonic.as_millis() as u64),
        };
        self.send(peer.id.clone(), Message::Report(report));
    }

    pub(super) fn on_report(&mut self, from: usize, actor: Actor, report: Report) {
        self.note_actor(from, actor);
        let peer = &mut self.peers[from];
        let previous = peer.actor();
        peer.receive(actor, report, self.config.replica.actor, self.now.monotonic);
        // A process that has just started needs no wait for the next round.
        if peer.actor() != previous && self.round > 0 {
            self.send_report(from);
        }
    }
}
