//! The active leader: applies calls to its state at once, and holds their replies until the state is committed.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use quorate_multi_raft_core::metadata::Effect;

use super::group_commit::GroupCommit;
use super::messages::{Call, Output, Reply};
use super::sessions::{Replies, Sessions};
use crate::error::Error;
use crate::machine::{MIN_FEATURE_LEVEL, parts};
use crate::planted::planted;
use crate::pods::NODE_PREFIX;
use crate::proto::Version;
use crate::state::State;
use crate::storage::ReadError;

const MAINTENANCE_INTERVAL: Duration = Duration::from_millis(500);
/// After a step of archiving or retention, the next waits for this fraction of its duration. The
/// calls that queued up behind it are then committed on their own, and not with another step.
const HISTORY_PAUSE_DIVISOR: u32 = 4;
pub(super) const MAX_WAITING_REPLIES: usize = 4096;

pub(super) type Effects<R> = Vec<Effect<Output<R>>>;

/// A batch that is being committed. Without parts, a linearizable read confirms that no other leader has taken over.
#[derive(Debug)]
struct Commit<R> {
    parts: VecDeque<Bytes>,
    replies: Replies<R>,
    is_in_flight: bool,
    /// When it began, if it may include a step of archiving or retention.
    history_step_at: Option<Duration>,
}

#[derive(Debug)]
pub(super) struct Leader<R> {
    pub state: State,
    /// The committed version.
    pub version: Version,
    sessions: Sessions<R>,
    /// The replies that depend on the next batch.
    replies: Replies<R>,
    pod_calls: Vec<R>,
    commit: Option<Commit<R>>,
    pub group_commit: GroupCommit,
    maintain_at: Duration,
    next_history_step_at: Duration,
    max_part_bytes: usize,
}

impl<R> Leader<R> {
    pub fn new(state: State, version: Version, max_part_bytes: usize, now: Duration) -> Self {
        Self {
            sessions: Sessions::new(&state, now),
            state,
            version,
            replies: Vec::new(),
            pod_calls: Vec::new(),
            commit: None,
            group_commit: GroupCommit::default(),
            maintain_at: now,
            next_history_step_at: now,
            max_part_bytes,
        }
    }

    /// The version of the state, unless a commit is in progress or delayed.
    pub fn committed_version(&self) -> Option<Version> {
        (self.commit.is_none() && self.group_commit.deadline().is_none()).then_some(self.version)
    }

    pub fn on_call(&mut self, reply_to: R, call: Call, now: Duration, out: &mut Effects<R>) {
        // Agents get the last places, because their leases depend on it.
        let limit = if matches!(call, Call::Api(..) | Call::Files(_)) {
            MAX_WAITING_REPLIES / 2
        } else {
            MAX_WAITING_REPLIES
        };
        if self.replies.len() + self.pod_calls.len() >= limit {
            return reply(
                [(
                    reply_to,
                    Err(Error::Overloaded(
                        "too many requests wait for a commit".into(),
                    )),
                )],
                out,
            );
        }
        self.group_commit.on_call();
        match call {
            Call::Api(caller, request) => {
                let result = match self.state.search(&caller, &request) {
                    Some(search) => Ok(Reply::Search(search.into())),
                    None => self.state.handle(&caller, request).map(Reply::Api),
                };
                self.replies.push((reply_to, result));
            }
            Call::Agent(request) => {
                self.sessions
                    .on_call(&mut self.state, reply_to, request, now, &mut self.replies)
            }
            Call::Pods(sync) => {
                self.state.sync_pods(sync);
                self.state.record_renewal(NODE_PREFIX);
                self.pod_calls.push(reply_to);
            }
            Call::Files(call) => self
                .replies
                .push((reply_to, self.state.handle_files(call).map(Reply::Files))),
        }
    }

    /// Runs timers, and repeats a request that has failed.
    pub fn on_tick(&mut self, now: Duration, out: &mut Effects<R>) {
        self.sessions.run_timers(&mut self.state, now);
        if self.maintain_at <= now {
            self.maintain_at = now + MAINTENANCE_INTERVAL;
            self.state.maintain();
            self.report(out);
        }
        self.send(out);
    }

    pub fn report(&mut self, out: &mut Effects<R>) {
        let report = self.state.report(self.version.epoch);
        out.push(Effect::Output(Output::Report(Some(report.into()))));
    }

    /// Schedules, and starts the next commit unless one is in progress. All changes until then share one batch.
    /// After an error, the leader must resign.
    pub fn flush(
        &mut self,
        now: Duration,
        seed: u64,
        is_disk_full: bool,
        out: &mut Effects<R>,
    ) -> Result<(), ReadError> {
        if self.commit.is_some() || !self.group_commit.try_begin(now) {
            return Ok(());
        }
        self.state.run_timers();
        if !is_disk_full {
            self.state.schedule(seed);
        }
        self.sessions
            .respond(&mut self.state, now, &mut self.replies);
        self.replies.extend(
            self.pod_calls
                .drain(..)
                .map(|reply_to| (reply_to, Ok(Reply::Pods(self.state.pod_plan())))),
        );
        if planted!(RepliesBeforeCommit) {
            reply(self.replies.drain(..), out);
        }
        let history_step_at = (self.next_history_step_at <= now).then_some(now);
        if history_step_at.is_some() {
            self.state.advance_history(is_disk_full);
        }
        let batch = self.state.take_batch();
        if let Some(error) = self.state.take_read_error() {
            return Err(error);
        }
        let parts: VecDeque<_> = parts(batch, self.version, self.max_part_bytes).collect();
        if !parts.is_empty() || !self.replies.is_empty() {
            self.commit = Some(Commit {
                parts,
                replies: std::mem::take(&mut self.replies),
                is_in_flight: false,
                history_step_at,
            });
            self.send(out);
        }
        Ok(())
    }

    /// Requests carry the epoch as their ID. Repeating a part is safe, because it applies to only one version.
    fn send(&mut self, out: &mut Effects<R>) {
        if let Some(commit) = self.commit.as_mut().filter(|commit| !commit.is_in_flight) {
            commit.is_in_flight = true;
            let id = self.version.epoch;
            out.push(
                commit
                    .parts
                    .front()
                    .map_or(Effect::Read { id }, |part| Effect::Propose {
                        id,
                        level: MIN_FEATURE_LEVEL,
                        command: part.clone(),
                    }),
            );
        }
    }

    /// Handles the stored version after a request, or `None` if the request failed. Returns false if another leader has written.
    pub fn on_result(
        &mut self,
        stored: Option<Version>,
        now: Duration,
        out: &mut Effects<R>,
    ) -> bool {
        let Some(commit) = &mut self.commit else {
            return true;
        };
        commit.is_in_flight = false;
        let Some(stored) = stored else { return true };
        if stored
            != (Version {
                sequence: self.version.sequence + u64::from(!commit.parts.is_empty()),
                ..self.version
            })
        {
            return false;
        }
        self.version = stored;
        out.extend(
            commit
                .parts
                .pop_front()
                .map(|_| Effect::Output(Output::Committed)),
        );
        match self.commit.take_if(|commit| commit.parts.is_empty()) {
            Some(commit) => {
                if let Some(began) = commit.history_step_at {
                    self.next_history_step_at =
                        now + now.saturating_sub(began) / HISTORY_PAUSE_DIVISOR;
                }
                self.group_commit.on_committed(commit.replies.len(), now);
                reply(commit.replies, out);
            }
            None => self.send(out),
        }
        true
    }

    /// Fails all calls. Only those of a proposed batch may have taken effect.
    pub fn resign(self, out: &mut Effects<R>) {
        if let Some(commit) = self.commit {
            let error = if commit.parts.is_empty() {
                Error::NotLeader
            } else {
                Error::OutcomeUnknown
            };
            reply(
                commit
                    .replies
                    .into_iter()
                    .map(|(reply_to, _)| (reply_to, Err(error.clone()))),
                out,
            );
        }
        let callers = self
            .replies
            .into_iter()
            .map(|(reply_to, _)| reply_to)
            .chain(self.pod_calls)
            .chain(self.sessions.into_callers());
        reply(
            callers.map(|reply_to| (reply_to, Err(Error::NotLeader))),
            out,
        );
        out.push(Effect::Output(Output::Report(None)));
    }
}

pub(super) fn reply<R>(
    replies: impl IntoIterator<Item = (R, Result<Reply, Error>)>,
    out: &mut Effects<R>,
) {
    out.extend(
        replies
            .into_iter()
            .map(|(reply_to, result)| Effect::Output(Output::Reply(reply_to, result))),
    );
}
