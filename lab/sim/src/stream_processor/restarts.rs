//! Checks that a planned change starts no new attempt.

use prost::Message;
use quorate_stream_processor_core::{Metadata, Report};
use quorate_wire::stream_processor::JobPhase;

use super::state::World;
use super::volumes::index_of;
use crate::harness::Phase;
use crate::queue::{Time, micros};

/// A member that leaves does not wait for a checkpoint that takes this many failure timeouts.
const BLOCKED_TIMEOUTS: u64 = 3;
/// The checkpoints that end a recovery. The first may have been acknowledged before the failure.
const RECOVERY_CHECKPOINTS: u32 = 2;

/// The fields that identify a [`Report`].
#[derive(Message)]
struct ReportHeader {
    #[prost(fixed64, tag = "2")]
    incarnation: u64,
    #[prost(uint64, tag = "3")]
    sequence: u64,
    #[prost(uint64, tag = "24")]
    busy_ms: u64,
}

impl World {
    /// The failure timeout in true time, on the fastest clock.
    pub(super) fn failure_timeout(&self) -> Time {
        micros(self.kind.parameters.failure_timeout()) * 99 / 100
    }

    /// Notes a heartbeat that reaches a coordinator.
    pub(super) fn observe_report(&mut self, at: usize, report: &Report) {
        let now = self.now();
        let header = ReportHeader::decode(&report.encode_to_vec()[..]).expect("it was encoded");
        let process = self.nodes[at].process.as_mut().expect("the process runs");
        let last = process.reports.entry(header.incarnation).or_default();
        let position = (header.sequence, header.busy_ms);
        if position > last.0 {
            *last = (position, now);
        }
    }

    /// With a short failure timeout, lost and late heartbeats of a running member are a failure.
    pub(super) fn note_missed_heartbeats(&mut self, coordinator: usize) {
        let Some(process) = &self.nodes[coordinator].process else {
            return;
        };
        let is_silent = self.kind.metadata.participants().any(|owner| {
            let member = self.nodes[index_of(&owner.name)].process.as_ref();
            let heard_at = process.reports.get(&owner.incarnation).map_or(0, |it| it.1);
            member.is_some_and(|it| it.incarnation == owner.incarnation)
                && self.now() >= heard_at + self.failure_timeout()
        });
        if is_silent && self.kind.parameters.has_failures {
            self.note_failure(0);
        }
    }

    /// Allows new attempts until the job has recovered from a fault that lasts up to `duration`.
    /// A member's downtime need not be included.
    pub(super) fn note_failure(&mut self, duration: Time) {
        let end = self.now() + duration;
        let recovery = self.kind.recovery.get_or_insert_default();
        recovery.faults_end_at = recovery.faults_end_at.max(end);
        recovery.checkpoints = 0;
    }

    fn advance_recovery(&mut self) {
        let Some(mut recovery) = self.kind.recovery.take() else {
            return;
        };
        let is_healthy = self.now() >= recovery.faults_end_at
            && !self.is_restarting()
            && self
                .job_status()
                .is_some_and(|it| it.phase == JobPhase::Running)
            && self.kind.metadata.parse_job().sql == self.kind.job.sql;
        recovery.checkpoints = if is_healthy {
            recovery.checkpoints + 1
        } else {
            0
        };
        if recovery.checkpoints < RECOVERY_CHECKPOINTS {
            self.kind.recovery = Some(recovery);
        } else {
            self.counters.add_if(
                "recoveries during the fault phase",
                self.phase == Phase::Faults,
            );
        }
    }

    pub(super) fn check_attempt(&mut self, old: &Metadata) {
        let new = &self.kind.metadata;
        if new.attempt > old.attempt.max(1) && self.kind.recovery.is_none() {
            let parameters = &self.kind.parameters;
            let leaves = old
                .participants()
                .any(|it| new.assignment.groups_of(&it.name).is_empty());
            let is_blocked = (parameters.has_failures
                || parameters.slow.is_some()
                || parameters.has_busy_workers)
                && self.now()
                    > self.kind.checkpointed_at + BLOCKED_TIMEOUTS * self.failure_timeout();
            assert!(leaves && is_blocked, "a planned change restarted the job");
        }
        if new.checkpoint != old.checkpoint {
            self.kind.checkpointed_at = self.now();
            self.advance_recovery();
        }
    }
}
