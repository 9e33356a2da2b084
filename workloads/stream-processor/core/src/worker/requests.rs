//! The requests of clients, while they wait for the coordinator or for another worker.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_store::StateError;
use quorate_wire::stream_processor::{JobPhase, JobStatus};

use super::Worker;
use super::lookup::Lookup;
use crate::checkpoint::savepoint::Savepoint;
use crate::io::{Effect, Request, RequestError, Response};
use crate::message::Progress;
use crate::metadata::Lowering;

const MAX_REQUESTS: usize = 4096;

#[derive(Default)]
pub struct Requests {
    pub lookups: BTreeMap<u64, Lookup>,
    waiting: Vec<Waiting>,
    /// Each [`Savepoint`] holds a reference.
    pin: Arc<()>,
}

struct Waiting {
    id: u64,
    request: Request,
    /// The first checkpoint that begins after the request. The worker's metadata may be stale, so
    /// it is unknown until the coordinator has answered the report with `sequence`.
    epoch: Option<u64>,
    /// The first report after the request.
    sequence: u64,
    deadline: Duration,
}

impl Waiting {
    fn lowering(&self) -> Option<Lowering> {
        let Request::LowerWatermark { after_ms } = self.request else {
            return None;
        };
        // An epoch begins at the barrier of the checkpoint before it.
        let epoch = self.epoch? + 1;
        Some(Lowering { epoch, after_ms })
    }
}

impl Requests {
    /// The previous coordinator may have answered after it was deposed, with stale metadata.
    pub fn on_new_coordinator(&mut self) {
        for waiting in &mut self.waiting {
            waiting.epoch = None;
        }
    }

    /// Adds what the requests need from the coordinator.
    pub fn add_to(&self, progress: &mut Progress) {
        progress.pins_files = Arc::strong_count(&self.pin) > 1;
        for waiting in &self.waiting {
            progress.pins_files |= matches!(waiting.request, Request::Savepoint);
            if matches!(waiting.request, Request::Rebalance) {
                progress.wants_rebalance = true;
            } else if let Some(lowering) = waiting.lowering() {
                progress.wanted_lowering.get_or_insert(lowering);
            } else if let Some(epoch) = waiting.epoch {
                progress.wanted_epoch = progress.wanted_epoch.max(epoch);
            }
        }
    }
}

impl Worker {
    pub(super) fn on_request(&mut self, id: u64, request: Request) {
        if self.requests.lookups.len() + self.requests.waiting.len() >= MAX_REQUESTS {
            return self.unavailable(id, "too many requests are waiting; try again");
        }
        if let Request::Lookup { node, key, limit } = &request {
            return match self.prepare_lookup(id, node, key, *limit) {
                Ok(lookup) => drop(self.requests.lookups.insert(id, lookup)),
                Err(error) => self.effects.push(Effect::Response(id, Err(error))),
            };
        }
        self.reporter.due = self.now.monotonic;
        self.requests.waiting.push(Waiting {
            id,
            request,
            epoch: None,
            sequence: self.reporter.sequence + 1,
            deadline: self.now.monotonic + self.config.failure_timeout() * 5,
        });
    }

    pub(super) fn unavailable(&mut self, id: u64, message: &str) {
        self.effects.push(Effect::Response(
            id,
            Err(RequestError::Unavailable(message.into())),
        ));
    }

    pub(super) fn poll_requests(&mut self) -> Result<(), StateError> {
        let begun = self.metadata.checkpoint.epoch + u64::from(self.metadata.barrier.is_some());
        for mut waiting in std::mem::take(&mut self.requests.waiting) {
            if self.directive.sequence >= waiting.sequence {
                waiting.epoch.get_or_insert(begun + 1);
            }
            match self.response(&waiting) {
                Some(response) => self.effects.push(Effect::Response(waiting.id, response)),
                None if self.now.monotonic < waiting.deadline => {
                    self.requests.waiting.push(waiting)
                }
                None => {
                    self.unavailable(waiting.id, "the request timed out; check the job's status")
                }
            }
        }
        self.poll_lookups()
    }

    fn lowering_response(
        &self,
        request: Lowering,
        job: &JobStatus,
    ) -> Option<Result<Response, RequestError>> {
        let accepted = self.metadata.lowering.filter(|it| it.satisfies(request));
        let refusal = match accepted {
            Some(it) if it.epoch <= self.metadata.checkpoint.epoch => {
                return Some(Ok(Response::LowerWatermark(job.watermark_ms)));
            }
            None if self.plan.is_none() => "the job has no script that runs".into(),
            // A job that stands before a record still takes checkpoints, so the request waits.
            _ => return None,
        };
        Some(Err(RequestError::Conflict(refusal)))
    }

    fn response(&self, waiting: &Waiting) -> Option<Result<Response, RequestError>> {
        let epoch = waiting.epoch?;
        let (job, checkpoint) = (self.job_status()?, self.metadata.checkpoint);
        // A reset also raises the epoch.
        let is_taken = checkpoint.epoch >= epoch && checkpoint.attempt > 0;
        let is_halted =
            self.plan.is_none() || matches!(job.phase, JobPhase::Paused | JobPhase::Stopped);
        let is_overdue = self.now.monotonic >= waiting.deadline;
        if let Some(request) = waiting.lowering() {
            return self.lowering_response(request, &job);
        }
        Some(Ok(match waiting.request {
            Request::Rebalance => Response::Rebalance(job.moving_key_groups),
            Request::Checkpoint if is_taken => Response::Checkpoint(checkpoint.status()),
            Request::Savepoint if is_taken || is_halted || is_overdue => {
                Response::Savepoint(Savepoint {
                    metadata: Arc::clone(&self.metadata),
                    preferred_holders: self.preferred_holders(),
                    _pin: Arc::clone(&self.requests.pin),
                })
            }
            _ if is_halted => {
                let message = format!(
                    "the job is {:?} and takes no checkpoints; check its status",
                    job.phase
                );
                return Some(Err(RequestError::Unavailable(message)));
            }
            _ => return None,
        }))
    }
}
