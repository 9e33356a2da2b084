//! Requests checkpoints and savepoints, exports savepoints under faults, and restores one.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_kafka_client::Reply;
use quorate_stream_processor_core::embedded::Cluster;
use quorate_stream_processor_core::metadata::Segment;
use quorate_stream_processor_core::{Config, Effect, FEATURE_LEVEL, Input, Now, Request, Response};
use quorate_wire::stream_processor::{Job, JobPhase};

use super::checkpoint::CheckpointState;
use super::state::{CheckpointRequest, Event, World};
use crate::harness::Phase;
use crate::queue::ms;

/// The time between two polls of a restored job, and how long that job may go without new output.
const STEP_MS: u64 = 10;
const RESTORE_TIMEOUT_MS: u64 = 10_000;
/// How many failure timeouts a request waits for its checkpoint.
const REQUEST_TIMEOUTS: u64 = 5;
/// How many failure timeouts cover the two cleanups after which an unused file is deleted.
const CLEANUP_TIMEOUTS: u64 = 5;

impl World {
    pub(super) fn request_savepoint(&mut self, victim: usize) {
        let at = victim % self.kind.job.replicas as usize;
        let Some(process) = &self.nodes[at].process else {
            return;
        };
        let known = process.worker.metadata();
        if known.attempt > 0 && !self.nodes[at].is_paused() {
            let id = self.kind.checkpoint_requests.len() as u64;
            let sent_at = self.now();
            self.kind.checkpoint_requests.push(CheckpointRequest {
                sent_at,
                completed: self.kind.metadata.checkpoint.epoch,
                attempt: known.attempt,
                begun: known.checkpoint.epoch + u64::from(known.barrier.is_some()),
            });
            let request = if self.rng.u8(..4) == 0 {
                Request::Checkpoint
            } else {
                Request::Savepoint
            };
            self.step_worker(at, Input::Request(id, request));
        }
    }

    /// Requests the savepoint that the first member holds, at most once for each checkpoint.
    pub(super) fn renew_savepoint(&mut self) {
        let last_request = self.kind.checkpoint_requests.last();
        if self.kind.parameters.holds_savepoint()
            && self.phase < Phase::Draining
            && self.kind.metadata.checkpoint.epoch > last_request.map_or(0, |it| it.completed)
            && self.nodes[0]
                .process
                .as_ref()
                .is_some_and(|it| it.savepoint.is_none())
        {
            self.request_savepoint(0);
        }
    }

    /// A request is answered with a checkpoint that began after it.
    fn check_is_fresh(&self, id: u64, epoch: u64) {
        let request = &self.kind.checkpoint_requests[id as usize];
        let metadata = &self.kind.metadata;
        // A new attempt takes an aborted checkpoint's epoch again.
        assert!(
            (request.completed + 1..=metadata.checkpoint.epoch).contains(&epoch)
                && (epoch > request.begun || metadata.attempt > request.attempt),
            "stale checkpoint: {request:?} gets epoch {epoch}"
        );
    }

    /// A savepoint falls back to the last checkpoint if the job has halted or takes too long.
    fn may_use_last_checkpoint(&self, at: usize, id: u64) -> bool {
        let sent_at = self.kind.checkpoint_requests[id as usize].sent_at;
        let process = self.nodes[at].process.as_ref().expect("the process runs");
        let phase = process.worker.status().job.map(|it| it.phase);
        matches!(phase, None | Some(JobPhase::Paused | JobPhase::Stopped))
            || self.now() >= sent_at + REQUEST_TIMEOUTS * self.failure_timeout()
    }

    pub(super) fn on_worker_response(&mut self, at: usize, id: u64, response: Response) {
        match response {
            Response::Checkpoint(checkpoint) => self.check_is_fresh(id, checkpoint.epoch),
            Response::Savepoint(savepoint) => {
                if !self.may_use_last_checkpoint(at, id) {
                    self.check_is_fresh(id, savepoint.epoch());
                }
                let process = self.nodes[at].process.as_mut().expect("the process runs");
                let metadata = process.worker.metadata().clone();
                if process.savepoint.is_none() {
                    process.savepoint = Some((savepoint, metadata));
                    self.kind.volumes.needs_check.set(true);
                    // The other exports last until the end of the run, across compactions.
                    if self.rng.bool() && !self.kind.parameters.holds_savepoint() {
                        let delay = self.rng.u64(..ms(200));
                        self.after_on(delay, at, Event::Export(at));
                    }
                }
            }
            _ => {}
        }
    }

    /// A coordinator forgets the pin of a silent member, and does not wait for one that leaves.
    fn keeps_pin(&self, at: usize) -> bool {
        !self.kind.has_been_silent && at < self.kind.fewest_replicas as usize
    }

    /// The segments of the savepoints that are not exported yet.
    pub(super) fn pinned_segments(&self) -> Vec<&Segment> {
        (0..self.nodes.len())
            .filter(|at| self.keeps_pin(*at))
            .filter_map(|at| self.nodes[at].process.as_ref()?.savepoint.as_ref())
            .flat_map(|(_, metadata)| &metadata.segments)
            .collect()
    }

    /// Notes when a new base first leaves files that only a pin protects.
    pub(super) fn note_replaced_segments(&mut self) {
        let current = &self.kind.metadata.segments;
        let is_replaced =
            |old: &Segment| old.files > 0 && current.iter().all(|it| it.name != old.name);
        if !self.pinned_segments().into_iter().any(is_replaced) {
            self.kind.pin_tested_at = None;
        } else if self.kind.pin_tested_at.is_none() {
            if self.phase == Phase::Draining {
                // The wait must not use up the time for convergence.
                self.phase_since = self.now();
            }
            self.counters.add("savepoints that outlive a segment");
            self.kind.pin_tested_at = Some(self.now() + CLEANUP_TIMEOUTS * self.failure_timeout());
        }
    }

    /// Prolongs the run, which would usually end before a cleanup could delete those files.
    pub(super) fn untested_pin(&self) -> Option<String> {
        (self.now() < self.kind.pin_tested_at? && !self.pinned_segments().is_empty())
            .then(|| "a savepoint waits for a cleanup".into())
    }

    /// Copies a savepoint into a new cluster, which must then have the checkpoint's state.
    pub(super) fn export_savepoint(&mut self, at: usize) {
        let process = self.nodes[at].process.as_mut();
        let Some((savepoint, metadata)) = process.and_then(|it| it.savepoint.take()) else {
            return;
        };
        let parameters = &self.kind.parameters;
        let job = Job {
            replicas: self.rng.u32(1..=3),
            checkpoint_interval_ms: 100,
            reset: if self.rng.bool() { "restored" } else { "" }.into(),
            ..metadata.parse_job()
        };
        let config = Config {
            initial_level: FEATURE_LEVEL,
            ..parameters.member_config("", self.rng.u64(..))
        };
        let is_reset = !job.reset.is_empty();
        let mut cluster = Cluster::new(config, job);
        if cluster.restore(&savepoint, &self.file_access(at)).is_err() {
            return self.counters.add("failed exports");
        }
        self.counters.add("savepoints exported");
        assert!(
            CheckpointState::load(cluster.metadata(), &cluster.checkpoints)
                == CheckpointState::load(&metadata, &self.kind.volumes.written),
            "the savepoint differs from checkpoint {}",
            savepoint.epoch()
        );
        if self.kind.parameters.restores_savepoint {
            self.kind.restored = Some((cluster, is_reset));
        }
    }

    /// Runs a job from the last savepoint, once the first job has ended. With a new `reset` it must
    /// repeat exactly the later output. Without, it must stop and publish nothing.
    pub(super) fn run_restored_job(&mut self) {
        let Some((mut cluster, is_reset)) = self.kind.restored.take() else {
            return;
        };
        let start_ms = self.broker_time();
        let kind = &mut self.kind;
        let state_of = |it: &Cluster| CheckpointState::load(it.metadata(), &it.checkpoints);
        let offsets = kind.oracle.offsets_of(&state_of(&cluster));
        if is_reset {
            kind.oracle.rewind(offsets);
        } else if !kind.oracle.has_output_after(&offsets) {
            return;
        }
        let mut epoch = cluster.metadata().checkpoint.epoch;
        let mut calls = BTreeMap::new();
        let mut progress_ms = 0;
        for elapsed_ms in (0u64..).step_by(STEP_MS as usize) {
            let unix_ms = start_ms + elapsed_ms as i64;
            let now = Now {
                monotonic: Duration::from_millis(elapsed_ms),
                unix_ms,
            };
            for (member, effect) in cluster.poll(now).expect("the state is in memory") {
                if let Effect::Kafka(mut call) = effect {
                    kind.last_call += 1;
                    calls.insert(kind.last_call, (member, call.id));
                    call.id = kind.last_call;
                    kind.brokers.handle(call, unix_ms);
                }
            }
            kind.brokers.flush(unix_ms);
            for reply in kind.brokers.poll(unix_ms) {
                if let Some((member, id)) = calls.remove(&reply.id) {
                    cluster.input(member, Input::Kafka(Reply { id, ..reply }));
                }
            }
            let records = kind.oracle.records;
            kind.oracle.read_output(&mut kind.brokers);
            if kind.oracle.records > records {
                progress_ms = elapsed_ms;
            }
            if !is_reset && cluster.status().phase == JobPhase::Stopped {
                return self.counters.add("stops behind published output");
            }
            if cluster.metadata().checkpoint.epoch > epoch {
                assert!(is_reset, "a job continues behind its published output");
                if kind.oracle.missing().is_none() {
                    return self.counters.add("savepoints restored");
                }
                epoch = cluster.metadata().checkpoint.epoch;
                kind.oracle.on_checkpoint(&state_of(&cluster));
            }
            assert!(
                elapsed_ms < progress_ms + RESTORE_TIMEOUT_MS,
                "liveness: after a restore, {:?}: {:?}",
                kind.oracle.missing(),
                cluster.status()
            );
        }
    }
}
