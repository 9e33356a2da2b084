//! Checks each change of the metadata, and whether the job is healthy.

use prost::Message;
use quorate_stream_processor_core::{KEY_GROUPS, Metadata};
use quorate_wire::stream_processor::JobPhase;

use super::checkpoint::{CheckpointState, is_in_use};
use super::parameters::NODES;
use super::state::{CHECKPOINT, COMPACTION, MOVE, RESTORE, World};
use super::volumes::index_of;
use crate::harness::Phase;

/// The start of a metadata command.
#[derive(Message)]
struct Command {
    /// The version that its coordinator knew.
    #[prost(uint64, tag = "1")]
    version: u64,
}

impl World {
    /// Follows a committed command, and aims faults at what it starts.
    pub(super) fn on_metadata_command(&mut self, command: &[u8]) {
        self.check_output();
        let now = self.now();
        let Command { version } = Command::decode(command).expect("the command decodes");
        self.follow_rebuild(version);
        let old = self.kind.metadata.clone();
        self.kind
            .metadata
            .apply(command)
            .expect("the command decodes");
        let new = &self.kind.metadata;
        self.trace
            .event(now, &[2, new.version], || format!("-- {new:?}"));
        if version != old.version {
            assert!(*new == old, "an outdated command changed the metadata");
            return self.counters.add("outdated commands");
        }
        self.kind.history.insert(new.version, new.clone());
        self.kind.oracle.has_restarted = new.attempt > 1;
        if new.attempt > old.attempt {
            self.kind.oracle.upserts.on_restart(old.checkpoint.epoch);
        }
        new.validate().expect("the metadata is valid");
        self.check_job(&old);
        self.check_attempt(&old);
        self.check_owners(&old);
        let offsets = self.kind.oracle.checkpointed.clone();
        self.check_segments(&old);
        if self.phase == Phase::Draining && offsets != self.kind.oracle.checkpointed {
            // Small buffers take long to drain a backlog.
            self.phase_since = self.now();
        }
        self.count_changes(&old);
        self.count_recovery_bytes(&old);
        self.note_replaced_segments();
        let new = &self.kind.metadata;
        let operation = if new.attempt > old.attempt {
            Some(RESTORE)
        } else if new.checkpoint == old.checkpoint && new.segments != old.segments {
            Some(COMPACTION)
        } else {
            barrier_operation(new).or(barrier_operation(&old))
        };
        let nodes: Vec<_> = old
            .participants()
            .chain(new.participants())
            .map(|it| index_of(&it.name))
            .collect();
        if let Some(operation) = operation.filter(|_| !nodes.is_empty()) {
            let nodes = [(); 2].map(|()| nodes[self.rng.usize(..nodes.len())]);
            self.in_progress(operation, nodes);
        }
    }

    pub(super) fn check_output(&mut self) {
        let kind = &mut self.kind;
        kind.oracle.read_output(&mut kind.brokers);
        kind.oracle.check_group(&kind.brokers);
    }

    fn check_job(&self, old: &Metadata) {
        let new = &self.kind.metadata;
        assert!(
            new.assignment.level >= old.assignment.level,
            "the feature level fell"
        );
        assert!(
            new.job == old.job || new.parse_job().generation >= old.parse_job().generation,
            "an older job replaced a newer one"
        );
        for slot in new.slots.values() {
            assert!(
                *slot > old.last_slot || old.slots.values().any(|it| it == slot),
                "slot {slot} is used again"
            );
        }
    }

    fn check_owners(&mut self, old: &Metadata) {
        let new = &self.kind.metadata;
        for owner in new.participants() {
            let continues = new.attempt == old.attempt
                && old
                    .participants()
                    .any(|it| (it.id, it.incarnation) == (owner.id, owner.incarnation));
            assert!(
                continues || self.kind.worker_ids.insert(owner.id),
                "worker ID {} is used again",
                owner.id
            );
        }
        let Some(next) = new.barrier.as_ref().filter(|_| old.barrier.is_none()) else {
            return;
        };
        for owner in &next.owners {
            let at = index_of(&owner.name);
            // The coordinator cannot know yet what a crash has just lost.
            if self.nodes[at]
                .process
                .as_ref()
                .is_some_and(|it| it.incarnation == owner.incarnation)
            {
                let markers = self.markers(&*self.process(at).store);
                assert!(
                    owner
                        .groups
                        .iter()
                        .all(|it| markers[it] == Some(new.checkpoint.epoch)),
                    "a barrier gives n-{at} key groups that it has not loaded"
                );
            }
        }
    }

    /// The state is the sum of all deltas. New segments must be durable, and a compaction changes nothing.
    fn check_segments(&mut self, old: &Metadata) {
        let kind = &mut self.kind;
        let new = &kind.metadata;
        let added = new
            .segments
            .iter()
            .filter(|it| old.segments.iter().all(|old| old.name != it.name));
        if new.slots != old.slots {
            kind.state.0.retain(|key, _| is_in_use(key, new));
        }
        for segment in added {
            kind.volumes
                .assert_stored(std::slice::from_ref(segment), "checkpoint");
            kind.volumes.assert_readable(std::slice::from_ref(segment));
            let has_copy = segment.holders.iter().any(|it| *it != segment.holders[0]);
            assert!(
                has_copy
                    || segment.files == 0
                    || kind.parameters.shared_checkpoints
                    || kind.parameters.voters == 1
                    || kind.fewest_replicas == 1,
                "{} has only one copy",
                segment.name
            );
            if new.checkpoint == old.checkpoint {
                assert!(
                    CheckpointState::load(new, &kind.volumes.written) == kind.state,
                    "the compaction {} changes the state",
                    segment.name
                );
                self.counters.add_if("deltas merged", !segment.is_base);
            } else {
                assert!(!segment.is_base && segment.epoch == new.checkpoint.epoch);
                kind.state.apply(segment, &kind.volumes.written);
            }
        }
        if new.checkpoint != old.checkpoint {
            assert_eq!(new.checkpoint.epoch, old.checkpoint.epoch + 1);
            self.counters.add("checkpoints");
            kind.oracle.on_checkpoint(&kind.state);
        }
    }

    fn count_changes(&mut self, old: &Metadata) {
        let new = &self.kind.metadata;
        let restarts = new.attempt > old.attempt;
        let is_paused_owner = |at: usize| {
            self.nodes[at].is_paused() && !old.assignment.groups_of(&self.nodes[at].name).is_empty()
        };
        for (counter, happened) in [
            (
                "paused owners replaced",
                restarts && (0..NODES).any(is_paused_owner),
            ),
            ("checkpoints aborted", restarts && old.barrier.is_some()),
            ("compactions", new.segments.len() < old.segments.len()),
            (
                "compatible edits",
                old.is_configured && new.slots != old.slots,
            ),
            (
                "refused edits",
                new.refusal.is_some() && old.refusal.is_none(),
            ),
            (
                "feature levels raised in a running job",
                old.attempt > 0 && new.assignment.level > old.assignment.level,
            ),
        ] {
            self.counters.add_if(counter, happened);
        }
    }

    /// Describes why the job is not healthy, balanced and replicated.
    pub(super) fn unhealthy(&self) -> Option<String> {
        if self.kind.survivor.is_some() {
            return Some("the rebuild has not raised the metadata's version".into());
        }
        let status = self.job_status();
        let metadata = &self.kind.metadata;
        let replicas = self.kind.job.replicas;
        let is_running =
            status.is_some_and(|it| it.phase == JobPhase::Running && it.needed == replicas);
        if !is_running
            || !self.kind.is_producing
            || metadata.checkpoint.epoch <= self.kind.healed_epoch
        {
            return Some(format!("the job does not run: {status:?}"));
        }
        let shares: Vec<_> = metadata
            .assignment
            .owners
            .iter()
            .map(|it| it.groups.len())
            .collect();
        if shares
            .iter()
            .any(|share| share.abs_diff(KEY_GROUPS as u32 / replicas) > 1)
        {
            return Some(format!("{replicas} members have {shares:?} key groups"));
        }
        let copies = match replicas {
            _ if self.kind.parameters.shared_checkpoints => 1,
            ..2 => 1,
            2..5 => 2,
            _ => 3,
        };
        if let Some(segment) = metadata
            .segments
            .iter()
            .find(|it| it.files > 0 && it.holders.len() < copies)
        {
            return Some(format!("{} has fewer than {copies} copies", segment.name));
        }
        let (_, file) = self.kind.volumes.missing(&metadata.segments).pop()?;
        Some(format!("a lost copy of {file} is not replaced"))
    }
}

/// The operation of the barrier in progress.
pub(super) fn barrier_operation(metadata: &Metadata) -> Option<&'static str> {
    let moves = *metadata.barrier.as_ref()? != metadata.assignment;
    Some(if moves { MOVE } else { CHECKPOINT })
}
