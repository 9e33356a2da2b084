//! Checks that what a leader has granted or returned stays true: leases, results and cancellations.

use quorate_job_queue_core::api::{Caller, Request};
use quorate_job_queue_core::controller::{Call, Reply};
use quorate_job_queue_core::error::{Error, Result};

use super::committed::{is_ending, jobs_of, live_ranks, submission_id};
use super::state::{Process, ReplyTo, World};

impl World {
    /// The current leader, even before it commits, keeps every rank that runs under its agent's lease.
    pub(super) fn check_granted_leases(&mut self) {
        let version = self.kind.oracle.version;
        let mut epochs = self.kind.epochs.iter();
        let current = epochs.find(|(_, epoch)| **epoch == version.epoch);
        let process = current.and_then(|(at, _)| self.nodes[*at].process.as_ref());
        let Some((state, _)) = process.and_then(Process::leader) else {
            return;
        };
        for at in self.kind.schedulers..self.nodes.len() {
            let Some(Process::Worker(worker)) = &self.nodes[at].process else {
                continue;
            };
            for (id, _) in worker.processes.iter().filter(|(_, it)| !it.is_killed) {
                let job = state.rows().jobs.get(&id.job);
                assert!(
                    job.is_some_and(|job| live_ranks(job).any(|(live, _)| live == *id))
                        || self.lacks_lease(at),
                    "promise: the leader gives up {id:?}, which runs under the lease of n-{at}"
                );
            }
        }
    }

    /// Reads one of the latest jobs, or one that was returned as finished. That may be archived by now.
    pub(super) fn read_random_job(&mut self) {
        let oracle = &self.kind.oracle;
        let id = if self.rng.bool() {
            self.rng.choice(self.kind.returned_results.keys())
        } else {
            self.rng.choice(oracle.jobs.keys().rev().take(6))
        };
        let Some(job) = id.and_then(|id| oracle.jobs.get(id)) else {
            return;
        };
        let submission = submission_id(job);
        let reruns = oracle.reruns_of(&[submission]);
        let returned = self.kind.returned_results.get(&job.id);
        let reply_to = ReplyTo::Read {
            job: job.id,
            submission,
            reruns,
            is_repeated: returned.is_some_and(|(earlier, _)| *earlier == reruns),
        };
        self.call(
            reply_to,
            Call::Api(Caller::Admin(None), Request::GetJob(job.id)),
        );
    }

    /// A finished job's document never changes, unless a user reruns it. `reruns` is from the time of the call.
    pub(super) fn on_read_reply(
        &mut self,
        [job, submission]: [u64; 2],
        reruns: usize,
        is_repeated: bool,
        result: Result<Reply>,
    ) {
        if self.kind.oracle.reruns_of(&[submission]) != reruns {
            return;
        }
        match result {
            Ok(Reply::Api(document)) if is_repeated => {
                assert_eq!(
                    document, self.kind.returned_results[&job].1,
                    "promise: job {job} was returned as finished, and has changed"
                );
                let is_archived = self.kind.oracle.archive.contains(job);
                self.counters
                    .add_if("results read again from the archive", is_archived);
            }
            Ok(Reply::Api(document)) if document["finishedAt"].is_null() => {}
            Ok(Reply::Api(document)) => {
                _ = self.kind.returned_results.insert(job, (reruns, document))
            }
            Err(Error::NotLeader | Error::OutcomeUnknown) => {}
            other => panic!("promise: the read of the committed job {job} gets {other:?}"),
        }
    }

    /// Sends a request that must cancel all of these jobs and workflows.
    pub(super) fn cancel(&mut self, ids: Vec<u64>, caller: Caller, request: Request) {
        let reruns = self.kind.oracle.reruns_of(&ids);
        self.call(
            ReplyTo::Cancellation(ids, reruns),
            Call::Api(caller, request),
        );
    }

    pub(super) fn on_cancelled(&mut self, ids: &[u64], reruns: usize) {
        let oracle = &self.kind.oracle;
        if oracle.reruns_of(ids) != reruns {
            return;
        }
        for job in ids.iter().flat_map(|id| jobs_of(&oracle.jobs, *id)) {
            assert!(
                is_ending(job),
                "promise: job {} outlasts the acknowledged cancellation of {ids:?}",
                job.id
            );
        }
        self.counters
            .add_if("sets of jobs cancelled", ids.len() > 1);
    }
}
