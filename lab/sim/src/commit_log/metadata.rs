//! Cluster metadata in the CommitLog simulation: connects each broker's controller to the metadata Raft group, and keeps a copy
//! of the committed metadata for the invariant checks and for fault injection.

use std::sync::Arc;

use quorate_commit_log_core::cluster::control::Controller;
use quorate_commit_log_core::cluster::{
    ClusterMetadata, Command, Message, MetadataMachine, PartitionState,
};
use quorate_commit_log_core::{Offset, PartitionId};
use quorate_multi_raft_core::Request;
use quorate_multi_raft_core::metadata::Driver;

use super::committed_log::CommittedLog;
use super::process::Process;
use super::state::{CommitLog, LEADER_CHANGE, World};
use super::transitions::Transition;
use crate::harness::{Applied, MetadataKind};

impl MetadataKind for CommitLog {
    type Controller = Controller;

    fn driver(process: &mut Process) -> Option<&mut Driver<Controller>> {
        process.controller.as_mut()
    }

    fn on_request(world: &mut World, at: usize, id: u64, request: Request) {
        if let Request::VersionedWrite { write, .. } = &request {
            let commands = MetadataMachine::commands(write.command.clone()).expect("it is valid");
            world.check_proposal(at, id, &commands);
        }
        world.group_request(at, id, request);
    }

    fn on_output(world: &mut World, at: usize, (to, message): (i32, Message)) {
        world.with_broker(at, |broker, _| broker.send_message(to, message));
    }
}

impl World {
    /// Applies a committed batch to the simulation's copy of the metadata, which must give the member's response.
    pub(super) fn replay_committed(&mut self, applied: &Applied) {
        let mut state = ClusterMetadata::clone(&self.kind.metadata);
        let commands = MetadataMachine::commands(applied.command.clone()).expect("it was applied");
        for command in &commands {
            self.check_feature_level(command);
        }
        let mut requests = std::mem::take(&mut self.kind.applied_requests);
        let outcomes = requests.apply_batch(&mut state, commands, |state, command| {
            let outcome = state.apply(command.clone());
            if state.version != self.kind.metadata.version {
                let before = std::mem::replace(&mut self.kind.metadata, Arc::new(state.clone()));
                self.check_preconditions(&command, &before);
                self.check_partitions(&command, &before, state);
                self.check_placement(&before, state);
                self.check_declared_min_isr(&command, &before);
                if let Command::AlterScramUser(change) = &command {
                    self.commit_user_change(change);
                }
            }
            outcome
        });
        self.kind.applied_requests = requests;
        assert!(
            outcomes == MetadataMachine::outcomes(applied.response.clone()),
            "metadata: a replay of entry {} gives another response",
            applied.index
        );
        self.trace
            .event(self.now(), &[6, state.version as u64], || {
                format!(
                    "metadata {} is committed: {}",
                    state.version,
                    describe(&state)
                )
            });
        self.check_replaced_disk();
    }

    fn check_partitions(
        &mut self,
        command: &Command,
        before: &ClusterMetadata,
        after: &ClusterMetadata,
    ) {
        match command {
            Command::DeleteTopic(it) => self.kind.logs.retain(|id, _| id.topic != it.id),
            Command::ElectUnclean(it) => self
                .kind
                .logs
                .retain(|id, _| (id.topic, id.index) != (it.topic, it.index)),
            _ => {}
        }
        for (name, topic) in &after.topics {
            for (index, new) in (0..).zip(&topic.partitions) {
                let id = PartitionId {
                    topic: topic.id,
                    index,
                };
                let Some(old) = before.partition(name, index) else {
                    let mut log = CommittedLog::new(name);
                    if topic.settings.iter().any(|it| it.name == "retention.ms") {
                        log.deletable_below = Offset::MAX;
                    }
                    self.kind.logs.insert(id, log);
                    self.kind.faults.partition_added_at = self.now();
                    if index == 0 {
                        self.fail_log_creation(&new.replicas);
                    }
                    continue;
                };
                Transition {
                    command,
                    before,
                    after,
                    topic: name,
                    old,
                    new,
                }
                .check();
                if old.revision != new.revision || matches!(command, Command::Register(_)) {
                    self.check_durability(id, None);
                    self.count_changes(old, new);
                }
            }
        }
    }

    fn count_changes(&mut self, old: &PartitionState, new: &PartitionState) {
        let counters = &mut self.counters;
        counters.add_if("ISR expansions", old.isr.len() < new.isr.len());
        if new.leader == old.leader {
            return;
        }
        if new.leader == PartitionState::NO_LEADER {
            return counters.add("leaderless partitions");
        }
        counters.add("partition leader changes");
        counters.add_if(
            "leaders elected from the ELR",
            old.elr.contains(&new.leader),
        );
        counters.add_if(
            "preferred leader elections",
            new.replicas[0] == new.leader && new.isr.contains(&old.leader),
        );
        if old.leader != PartitionState::NO_LEADER {
            self.in_progress(LEADER_CHANGE, [old.leader as usize, new.leader as usize]);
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
