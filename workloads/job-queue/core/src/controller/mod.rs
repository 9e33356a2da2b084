//! The controller beside each scheduler's Raft member. On the Raft leader it takes over: it commits a new epoch, which fences
//! all earlier leaders, and loads the state.

mod group_commit;
mod leader;
mod messages;
mod sessions;
mod takeover;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use prost::Message;
use quorate_multi_raft_core::metadata::{Controller, Effect, Input, Outcome};
use quorate_wire::job_queue::Policy;

use crate::error::Error;
use crate::machine::{JobMachine, MAX_PART_BYTES, MIN_FEATURE_LEVEL, take_over};
use crate::proto::Version;
use crate::scheduler::Millis;
use crate::state::State;
use crate::storage::{ReadError, Store};
use leader::{Effects, Leader};
pub use messages::{Call, Event, Output, Reply};
pub use sessions::POLL_TIMEOUT;
use takeover::Takeover;
pub use takeover::{LoadProgress, Loader};

/// The resolution of all timers.
const TICK_INTERVAL: Duration = Duration::from_millis(100);
/// A reading of the wall clock that is further behind means that the clock was set back.
const MAX_READING_DELAY: Millis = 10_000;
/// The request ID of a takeover. A leader's requests use its epoch, which is never 0.
const TAKEOVER_ID: u64 = 0;

#[derive(Debug)]
enum Role<R> {
    Follower,
    TakingOver,
    Loading(Box<Takeover<R>>),
    Leader(Box<Leader<R>>),
}

/// The controller. `R` is the host's handle for replying to a call.
#[derive(Debug)]
pub struct JobController<R> {
    name: String,
    policy: Arc<Policy>,
    store: Store,
    max_recent_bytes: usize,
    rng: Rng,
    /// Readings of the wall clock and the monotonic clock at one moment.
    clocks: (Millis, Duration),
    token_key: [u8; 32],
    max_unfinished_bytes: Option<usize>,
    max_part_bytes: usize,
    is_raft_leader: bool,
    is_disk_full: bool,
    role: Role<R>,
    tick_at: Duration,
}

impl<R> JobController<R> {
    /// `name` is the name of the local Raft member. A leader keeps about `max_recent_bytes` of finished jobs in memory.
    pub fn new(
        name: String,
        store: Store,
        max_recent_bytes: usize,
        policy: Arc<Policy>,
        wall_clock: Millis,
        now: Duration,
        seed: u64,
    ) -> Self {
        Self {
            name,
            policy,
            store,
            max_recent_bytes,
            rng: Rng::with_seed(seed),
            clocks: (wall_clock, now),
            token_key: [0; 32],
            max_unfinished_bytes: None,
            max_part_bytes: MAX_PART_BYTES,
            is_raft_leader: false,
            is_disk_full: false,
            role: Role::Follower,
            tick_at: now,
        }
    }

    /// Sets the random bytes that become the key of attempt tokens, if the state has none yet.
    #[must_use]
    pub fn with_token_key(self, token_key: [u8; 32]) -> Self {
        Self { token_key, ..self }
    }

    /// Sets the memory for the unfinished jobs of all tenants, beyond which submissions are refused.
    #[must_use]
    pub fn with_max_unfinished_bytes(self, bytes: usize) -> Self {
        Self {
            max_unfinished_bytes: Some(bytes),
            ..self
        }
    }

    /// Sets the size at which a batch is split into several Raft entries, for simulations.
    #[must_use]
    pub fn with_max_part_bytes(self, max_part_bytes: usize) -> Self {
        Self {
            max_part_bytes,
            ..self
        }
    }

    /// A leader's state, with its version if all of it is committed.
    pub fn state(&self) -> Option<(&State, Option<Version>)> {
        let Role::Leader(leader) = &self.role else {
            return None;
        };
        Some((&leader.state, leader.committed_version()))
    }

    fn wall_clock(&self, now: Duration) -> Millis {
        self.clocks.0 + now.saturating_sub(self.clocks.1).as_millis() as Millis
    }

    fn resign(&mut self, out: &mut Effects<R>) {
        match std::mem::replace(&mut self.role, Role::Follower) {
            Role::Leader(leader) => leader.resign(out),
            other => self.role = other,
        }
    }

    fn on_result(&mut self, id: u64, stored: Option<Version>, now: Duration, out: &mut Effects<R>) {
        match &mut self.role {
            _ if id == TAKEOVER_ID => {
                self.role = Role::Follower;
                if let Some(version) = stored {
                    self.begin_load(version, now, out);
                }
            }
            Role::Loading(takeover) if id == takeover.read_id() => takeover.on_read(stored, out),
            Role::Leader(leader) if id == leader.version.epoch => {
                let still_leads = leader.on_result(stored, now, out);
                if !still_leads {
                    self.resign(out);
                }
            }
            _ => {}
        }
    }

    fn begin_load(&mut self, version: Version, now: Duration, out: &mut Effects<R>) {
        let loader = Loader {
            store: self.store.clone(),
            epoch: version.epoch,
            policy: self.policy.clone(),
            now: self.wall_clock(now),
            max_recent_bytes: self.max_recent_bytes,
            progress: Arc::default(),
        };
        match Takeover::new(version, &loader) {
            Ok(takeover) => {
                self.role = Role::Loading(takeover.into());
                out.push(Effect::Output(Output::Load(loader)));
            }
            Err(error) => self.on_read_error(error, out),
        }
    }

    fn on_loaded(&mut self, state: Option<Box<State>>, now: Duration, out: &mut Effects<R>) {
        let Role::Loading(takeover) = std::mem::replace(&mut self.role, Role::Follower) else {
            unreachable!("only the result of its load ends a takeover");
        };
        let version = takeover.version;
        takeover.finish(out);
        let Some(mut state) = state.filter(|_| self.is_raft_leader) else {
            return;
        };
        state.set_time(self.wall_clock(now));
        state.limit_memory(self.max_unfinished_bytes);
        if !Arc::ptr_eq(state.policy(), &self.policy) {
            state.set_policy(self.policy.clone());
        }
        state.ensure_token_key(&self.token_key);
        let leader = Leader::new(*state, version, self.max_part_bytes, now);
        self.role = Role::Leader(leader.into());
        self.tick_at = now;
    }

    fn on_read_error(&mut self, error: ReadError, out: &mut Effects<R>) {
        self.resign(out);
        if let ReadError::Store(error) = error {
            out.push(Effect::Output(Output::ReadFailed(error)));
        }
    }

    fn on_event(&mut self, event: Event<R>, now: Duration, out: &mut Effects<R>) {
        match (event, &mut self.role) {
            (Event::DiskFull(is_full), _) => self.is_disk_full = is_full,
            (Event::Call(reply_to, Call::Api(_, request)), Role::Leader(_))
                if self.is_disk_full && request.needs_space() =>
            {
                out.push(Effect::Output(Output::Reply(
                    reply_to,
                    Err(Error::DiskFull),
                )));
            }
            (Event::Call(reply_to, call), Role::Leader(leader)) => {
                leader.on_call(reply_to, call, now, out)
            }
            (Event::Call(reply_to, Call::Agent(request)), Role::Loading(takeover))
                if self.is_raft_leader =>
            {
                takeover.on_agent_call(reply_to, &request, &self.policy, out)
            }
            (Event::Call(reply_to, _), _) => out.push(Effect::Output(Output::Reply(
                reply_to,
                Err(Error::NotLeader),
            ))),
            (Event::Policy(policy), role) => {
                if let Role::Leader(leader) = role {
                    leader.state.set_policy(policy.clone());
                }
                self.policy = policy;
            }
            (Event::Rollout(rollout), Role::Leader(leader)) => {
                leader.state.set_rollout(rollout);
                leader.report(out);
            }
            (Event::Rollout(_), _) => {}
            (Event::WallClock(reading), _) => {
                // A reading that waited in the queue would turn the clock back, and the records of
                // consecutive attempts would overlap.
                let current = self.wall_clock(now);
                if reading > current || reading + MAX_READING_DELAY < current {
                    self.clocks = (reading, now);
                }
            }
            (Event::Loaded(state), _) => self.on_loaded(state, now, out),
        }
    }

    fn on_tick(&mut self, now: Duration, out: &mut Effects<R>) {
        self.tick_at = now + TICK_INTERVAL;
        match &mut self.role {
            Role::Follower if self.is_raft_leader => {
                self.role = Role::TakingOver;
                out.push(Effect::Propose {
                    id: TAKEOVER_ID,
                    level: MIN_FEATURE_LEVEL,
                    command: take_over(),
                });
            }
            Role::Loading(takeover) => takeover.on_tick(out),
            Role::Leader(leader) => leader.on_tick(now, out),
            _ => {}
        }
    }
}

impl<R> Controller for JobController<R> {
    type Machine = JobMachine;
    type Event = Event<R>;
    type Output = Output<R>;

    fn step(&mut self, input: Input<Version, Event<R>>, now: Duration, out: &mut Effects<R>) {
        let wall_clock = self.wall_clock(now);
        if let Role::Leader(leader) = &mut self.role {
            leader.state.set_time(wall_clock);
        }
        match input {
            Input::Leader(name) => {
                self.is_raft_leader = name.as_ref() == Some(&self.name);
                if !self.is_raft_leader {
                    self.resign(out);
                }
            }
            Input::Read { id, state } => self.on_result(id, state.as_deref().copied(), now, out),
            Input::Proposed {
                id,
                outcome: Outcome::Applied(version),
            } => self.on_result(id, Version::decode(version).ok(), now, out),
            Input::Proposed { id, .. } => self.on_result(id, None, now, out),
            Input::Event(event) => self.on_event(event, now, out),
            Input::Tick | Input::Level(_) | Input::Members(_) | Input::State(_) => {}
        }
        // Checked on every input, so that a stream of calls cannot delay the timers.
        if self.tick_at <= now {
            self.on_tick(now, out);
        }
        if let Role::Leader(leader) = &mut self.role
            && let Err(error) = leader.flush(now, self.rng.u64(..), self.is_disk_full, out)
        {
            self.on_read_error(error, out);
        }
    }

    fn deadline(&self) -> Duration {
        let Role::Leader(leader) = &self.role else {
            return self.tick_at;
        };
        leader
            .group_commit
            .deadline()
            .map_or(self.tick_at, |at| at.min(self.tick_at))
    }
}
