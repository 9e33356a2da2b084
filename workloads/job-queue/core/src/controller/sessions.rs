//! The leader's timers for worker leases, and the agents' calls that wait for a response.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;

use super::messages::Reply;
use crate::error::{Error, Result};
use crate::planted::planted;
use crate::proto::{ProcessId, SyncRequest};
use crate::state::{State, worker_name};

/// How long a call waits for a change. It is the interval at which an idle agent renews its lease.
pub const POLL_TIMEOUT: Duration = Duration::from_millis(500);
/// A worker that has not called for this long gets no new jobs.
const SILENCE_TIMEOUT: Duration = Duration::from_millis(2500);
/// Added to a lease, with a twentieth of it for clock drift: the time that killed processes get to disappear.
const EXPIRY_MARGIN: Duration = Duration::from_millis(500);

pub(super) type Replies<R> = Vec<(R, Result<Reply>)>;

#[derive(Debug)]
struct Session {
    renewed_at: Duration,
    /// The secret and sequence number of the latest call.
    latest: (Bytes, u64),
}

#[derive(Debug)]
struct Poll<R> {
    reply_to: R,
    until: Duration,
    /// The agent's processes, and whether it is stopping each.
    known: BTreeMap<ProcessId, bool>,
}

#[derive(Debug)]
pub(super) struct Sessions<R> {
    sessions: BTreeMap<String, Session>,
    polls: BTreeMap<String, Poll<R>>,
    /// The workers whose poll must be looked at.
    unchecked: BTreeSet<String>,
}

impl<R> Sessions<R> {
    /// The previous leader may have renewed any lease until now, so all of them start afresh.
    pub fn new(state: &State, now: Duration) -> Self {
        let renewed_at = if planted!(NewLeaderExpiresLeases) {
            Duration::ZERO
        } else {
            now
        };
        let sessions = state.worker_names().map(|name| {
            (
                name.clone(),
                Session {
                    renewed_at,
                    latest: Default::default(),
                },
            )
        });
        Self {
            sessions: sessions.collect(),
            polls: BTreeMap::new(),
            unchecked: BTreeSet::new(),
        }
    }

    pub fn on_call(
        &mut self,
        state: &mut State,
        reply_to: R,
        request: SyncRequest,
        now: Duration,
        replies: &mut Replies<R>,
    ) {
        let superseded = || Err(Error::Conflict("a later call replaced this one".into()));
        let (name, latest) = (
            worker_name(&request),
            (request.session.clone(), request.sequence),
        );
        if self
            .sessions
            .get(&name)
            .is_some_and(|session| session.latest.0 == latest.0 && session.latest.1 >= latest.1)
        {
            return replies.push((reply_to, superseded()));
        }
        let until = if request.wait {
            now + POLL_TIMEOUT
        } else {
            now
        };
        let known = request
            .reports
            .iter()
            .filter_map(|report| Some((report.id?, report.stopping)))
            .collect();
        if let Err(error) = state.sync_worker(request) {
            return replies.push((reply_to, Err(error)));
        }
        state.record_renewal(&name);
        self.sessions.insert(
            name.clone(),
            Session {
                renewed_at: now,
                latest,
            },
        );
        replies.extend(
            self.polls
                .insert(
                    name.clone(),
                    Poll {
                        reply_to,
                        until,
                        known,
                    },
                )
                .map(|old| (old.reply_to, superseded())),
        );
        self.unchecked.insert(name);
    }

    /// Expires leases and polls.
    pub fn run_timers(&mut self, state: &mut State, now: Duration) {
        self.sessions.retain(|name, session| {
            let Some(lease) = state.lease_of(name).map(Duration::from_millis) else {
                return false;
            };
            let silence = now.saturating_sub(session.renewed_at);
            if silence > lease + lease / 20 + EXPIRY_MARGIN {
                state.expire_worker(name);
            } else if silence > SILENCE_TIMEOUT {
                state.mark_silent(name);
            }
            true
        });
        self.unchecked.extend(
            self.polls
                .iter()
                .filter(|(_, poll)| poll.until <= now)
                .map(|(name, _)| name.clone()),
        );
    }

    /// Responds to the polls that have timed out, or whose agent has something to do.
    pub fn respond(&mut self, state: &mut State, now: Duration, replies: &mut Replies<R>) {
        for name in std::mem::take(&mut self.unchecked).union(&state.take_changed_nodes()) {
            let Some(poll) = self.polls.get(name) else {
                continue;
            };
            let response = state.assignments(name, |id| poll.known.contains_key(id));
            let mut assignments = response.assignments.iter();
            let is_current = assignments.len() == poll.known.len()
                && assignments.all(|it| {
                    poll.known
                        .get(&it.id.unwrap_or_default())
                        .is_some_and(|is_stopping| *is_stopping || !it.stop)
                });
            if !is_current || poll.until <= now {
                replies.extend(
                    self.polls
                        .remove(name)
                        .map(|poll| (poll.reply_to, Ok(Reply::Agent(response)))),
                );
            }
        }
    }

    pub fn into_callers(self) -> impl Iterator<Item = R> {
        self.polls.into_values().map(|poll| poll.reply_to)
    }
}
