//! Cluster metadata in the CommitLog simulation: connects each broker's controller to the metadata Raft group, and keeps a copy
//! of the committed metadata for the invariant checks and for fault injection.

use std::sync::Arc;

use quorate_commit_log_core::cluster::control::Controller;
use quorate_commit_log_core::cluster::{ClusterMetadata, Message, MetadataMachine, PartitionState};
use quorate_multi_raft_core::metadata::Driver;

use super::invariants::check_leader_epochs;
use super::process::Process;
use super::state::{CommitLog, World};
use crate::harness::{Applied, MetadataKind};

impl MetadataKind for CommitLog {
    type Controller = Controller;

    fn driver(process: &mut Process) -> Option<&mut Driver<Controller>> {
        process.controller.as_mut()
    }

    fn on_output(world: &mut World, at: usize, (to, message): (i32, Message)) {
        world.with_broker(at, |broker, _| broker.send_message(to, message));
    }
}

impl World {
    /// Applies a committed batch to the simulation's copy of the metadata, which must give the member's response.
    pub(super) fn replay_committed(&mut self, applied: &Applied) {
        let before = Arc::clone(&self.kind.metadata);
        let mut after = ClusterMetadata::clone(&before);
        let response = MetadataMachine::run(&mut after, applied.command.clone());
        assert!(
            response.is_ok_and(|response| response == applied.response),
            "metadata: a replay of entry {} gives another response",
            applied.index
        );
        let now = self.now();
        self.trace.event(now, &[6, after.version as u64], || {
            format!(
                "metadata {} is committed: {}",
                after.version,
                describe(&after)
            )
        });
        self.count_leader_changes(&before, &after);
        check_leader_epochs(&before, &after);
        self.check_partition_states(&before, &after);
        self.check_feature_level(&after);
        self.check_placement(&before, &after);
        self.kind.metadata = Arc::new(after);
        for partition in 0..self.kind.parameters.partitions {
            self.check_durability(partition);
        }
        self.check_replaced_disk();
    }

    fn count_leader_changes(&mut self, before: &ClusterMetadata, after: &ClusterMetadata) {
        for (name, topic) in &after.topics {
            let old = before.topics.get(name);
            for (index, partition_state) in topic.partitions.iter().enumerate() {
                let old = old.and_then(|old| old.partitions.get(index));
                let was = old.map(|old| old.leader);
                let is_new = was.is_some_and(|was| was != partition_state.leader);
                let leads = partition_state.leader != PartitionState::NO_LEADER;
                self.counters
                    .add_if("partition leader changes", is_new && leads);
                self.counters
                    .add_if("leaderless partitions", is_new && !leads);
                let was_in_elr = old.is_some_and(|old| old.elr.contains(&partition_state.leader));
                self.counters
                    .add_if("leaders elected from the ELR", is_new && was_in_elr);
                let more = old.is_some_and(|old| old.isr.len() < partition_state.isr.len());
                self.counters.add_if("ISR expansions", more);
                let is_first = partition_state.replicas.first() == Some(&partition_state.leader);
                let is_in_isr = was.is_some_and(|was| partition_state.isr.contains(&was));
                self.counters.add_if(
                    "preferred leader elections",
                    is_new && is_first && is_in_isr,
                );
            }
        }
    }
}

/// Describes the partition states for the trace.
fn describe(state: &ClusterMetadata) -> String {
    let topics = state.topics.iter().map(|(name, topic)| {
        let partitions = topic.partitions.iter().map(|partition_state| {
            let PartitionState {
                leader,
                epoch,
                isr,
                elr: eligible,
                ..
            } = partition_state;
            format!("{leader} in {epoch} of {isr:?} and {eligible:?}")
        });
        // The offsets topic has many partitions.
        let first: Vec<_> = partitions.take(3).collect();
        format!("{name}: {}", first.join(", "))
    });
    topics.collect::<Vec<_>>().join("; ")
}
