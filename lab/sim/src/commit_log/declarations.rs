//! Edits the declared replication factor of the clients' topic during faults.
//!
//! A random broker plans each round of repairs, so some plans come from stale metadata.

use quorate_commit_log_core::cluster::{ClusterMetadata, Command};
use quorate_commit_log_core::declarations::{Declarations, DeclaredTopic};

use super::client::state::TOPIC;
use super::state::{Event, World};
use crate::harness::Phase;
use crate::queue::ms;

impl World {
    pub(super) fn step_declarations(&mut self) {
        let pause = self.rng.u64(..ms(60));
        self.after(pause, Event::Declarations);
        if self.phase == Phase::Faults && self.rng.u8(..10) == 0 {
            self.edit_replication_factor();
        }
        let at = self.rng.usize(..self.nodes.len());
        if let Some(factor) = self.kind.declared_factor
            && !self.nodes[at].is_paused()
        {
            self.repair_declarations(at, factor);
        }
    }

    fn edit_replication_factor(&mut self) {
        if !self.kind.metadata.topics.contains_key(TOPIC) {
            return;
        }
        let parameters = &self.kind.parameters;
        // A lost or damaged disk needs a second replica. A higher minimum ISR must ensure that itself.
        let is_risky = parameters.min_isr == 1 && parameters.damages_replicas();
        let lowest = if is_risky { 2 } else { 1 };
        let factor = self.rng.i32(lowest..=self.nodes.len() as i32);
        self.kind.declared_factor = Some(factor);
        self.trace.event(self.now(), &[20, factor as u64], || {
            format!("-- the replication factor {factor} is declared")
        });
    }

    fn repair_declarations(&mut self, at: usize, factor: i32) {
        let min_isr = self.kind.parameters.min_isr.to_string();
        let topic = DeclaredTopic {
            partitions: None,
            replication_factor: Some(factor),
            configs: Some([("min.insync.replicas".into(), min_isr)].into()),
        };
        let mut is_refused = false;
        self.with_broker(at, |broker, now| {
            if !broker.can_apply_declarations() {
                return;
            }
            broker.declare(Declarations {
                topics: [(TOPIC.into(), topic)].into(),
                ..Declarations::default()
            });
            for difference in broker.differences() {
                match difference.repair {
                    Ok(commands) => broker.submit(commands, now, drop),
                    Err(_) => is_refused = true,
                }
            }
        });
        self.counters
            .add_if("declared replication factors refused", is_refused);
    }

    /// No move may lower the declared `min.insync.replicas`.
    pub(super) fn check_declared_min_isr(&mut self, command: &Command, before: &ClusterMetadata) {
        let old = before.topics.get(TOPIC);
        let Some((old, factor)) = old.zip(self.kind.declared_factor) else {
            return;
        };
        let new = &self.kind.metadata.topics[TOPIC];
        assert!(
            new.target_min_isr >= self.kind.parameters.min_isr,
            "replication factor: min.insync.replicas falls to {} by {command:?}",
            new.target_min_isr
        );
        if old.replicas != factor && new.replicas == factor {
            self.counters.add(match command {
                Command::SetReplicationFactor(_) => "declared replication factors without a move",
                _ => "declared replication factors reached",
            });
        }
    }

    /// The liveness condition: the topic has the declared factor, unless that is refused or needs
    /// more brokers.
    pub(super) fn unapplied_declaration(&self) -> Option<String> {
        let factor = self.kind.declared_factor?;
        let metadata = &self.kind.metadata;
        if factor < self.kind.parameters.min_isr || !metadata.size.includes(factor - 1) {
            return None;
        }
        let topic = &metadata.topics[TOPIC];
        let mut partitions = topic.partitions.iter();
        let is_applied = topic.replicas == factor
            && partitions.all(|it| it.replicas.len() as i32 == factor && it.target.is_empty());
        (!is_applied).then(|| format!("the declared replication factor is {factor}: {topic:?}"))
    }
}
