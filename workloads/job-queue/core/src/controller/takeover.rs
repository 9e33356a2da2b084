//! The time between a leader's epoch and its first batch, in which the host loads the state.
//!
//! The load grows with the unfinished jobs, so the leader meanwhile renews the leases of the
//! registered workers. That is safe without the jobs. No other leader can commit anything, this one
//! starts all leases afresh when the load ends, and so does a later one. As for any renewal, a
//! linearizable read first confirms that no later one has taken over.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use quorate_multi_raft_core::metadata::Effect;
use quorate_wire::job_queue::Policy;

use super::leader::{Effects, MAX_WAITING_REPLIES, reply};
use super::messages::Reply;
use crate::error::Error;
use crate::proto::{SyncRequest, SyncResponse, Version};
use crate::scheduler::Millis;
use crate::state::{Rows, State};
use crate::storage::{ReadError, Store};

/// Sets the IDs of a takeover's reads apart from those of the leader, which are its epoch.
const READ_ID_FLAG: u64 = 1 << 63;

/// How far a load has come.
#[derive(Debug, Default)]
pub struct LoadProgress {
    rows: AtomicU64,
    is_cancelled: AtomicBool,
}

impl LoadProgress {
    /// The number of rows that were read.
    pub fn rows(&self) -> u64 {
        self.rows.load(Ordering::Relaxed)
    }
}

/// Loads a new leader's state.
#[derive(Debug)]
pub struct Loader {
    pub(super) store: Store,
    pub(super) epoch: u64,
    pub(super) policy: Arc<Policy>,
    pub(super) now: Millis,
    pub(super) max_recent_bytes: usize,
    pub(super) progress: Arc<LoadProgress>,
}

impl Loader {
    /// The new leader's epoch.
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// What [`Self::run`] updates.
    pub fn progress(&self) -> Arc<LoadProgress> {
        self.progress.clone()
    }

    /// Reads the rows and builds their indexes. It blocks.
    pub fn run(self) -> Result<Box<State>, ReadError> {
        let is_wanted = || !self.progress.is_cancelled.load(Ordering::Relaxed);
        let rows = Rows::load_while(&*self.store.view(self.epoch)?, "row", || {
            self.progress.rows.fetch_add(1, Ordering::Relaxed);
            is_wanted()
        })?;
        if !is_wanted() {
            return Err(ReadError::Deposed);
        }
        let mut state = Box::new(State::new(rows, self.policy, self.now));
        state.open_archive(self.store, self.epoch, self.max_recent_bytes);
        Ok(state)
    }
}

type Renewals<R> = Vec<(R, SyncResponse)>;

#[derive(Debug)]
pub(super) struct Takeover<R> {
    pub version: Version,
    /// Only the workers' rows.
    workers: Rows,
    progress: Arc<LoadProgress>,
    waiting: Renewals<R>,
    /// The renewals that wait for the read in flight. Empty if there is none.
    confirming: Renewals<R>,
}

impl<R> Takeover<R> {
    pub fn new(version: Version, loader: &Loader) -> Result<Self, ReadError> {
        Ok(Self {
            version,
            workers: Rows::load_workers(&*loader.store.view(version.epoch)?)?,
            progress: loader.progress(),
            waiting: Vec::new(),
            confirming: Vec::new(),
        })
    }

    pub fn read_id(&self) -> u64 {
        self.version.epoch | READ_ID_FLAG
    }

    pub fn on_agent_call(
        &mut self,
        reply_to: R,
        request: &SyncRequest,
        policy: &Policy,
        out: &mut Effects<R>,
    ) {
        match self.workers.renewal(request, policy) {
            Some(response) if self.waiting.len() < MAX_WAITING_REPLIES => {
                self.waiting.push((reply_to, response))
            }
            _ => reply([(reply_to, Err(Error::NotLeader))], out),
        }
    }

    /// Renewals wait for a tick, because an agent with news calls again as soon as it has a reply.
    pub fn on_tick(&mut self, out: &mut Effects<R>) {
        if self.confirming.is_empty() && !self.waiting.is_empty() {
            self.confirming = std::mem::take(&mut self.waiting);
            out.push(Effect::Read { id: self.read_id() });
        }
    }

    /// Handles the stored version after a read, or `None` if the read failed.
    pub fn on_read(&mut self, stored: Option<Version>, out: &mut Effects<R>) {
        let is_confirmed = stored == Some(self.version);
        if stored.is_some() && !is_confirmed {
            self.progress.is_cancelled.store(true, Ordering::Relaxed);
        }
        let replies = self.confirming.drain(..).map(|(reply_to, response)| {
            let result = is_confirmed.then_some(Reply::Agent(response));
            (reply_to, result.ok_or(Error::NotLeader))
        });
        reply(replies, out);
    }

    /// Makes the agents that still wait call again.
    pub fn finish(self, out: &mut Effects<R>) {
        let callers = self.confirming.into_iter().chain(self.waiting);
        reply(callers.map(|(to, _)| (to, Err(Error::NotLeader))), out);
    }
}
