//! The storage engine: executes requests one at a time, each to completion.

#[cfg(test)]
mod bounds;
mod config;
#[cfg(test)]
mod cost;
mod dump;
mod fields;
mod follow;
mod heat;
mod index;
mod info;
mod lease;
#[cfg(test)]
mod model;
mod reply;
mod room;
mod route;
mod scout;
mod slow;
mod space;
mod table;
#[cfg(test)]
mod tests;
pub(crate) mod transaction;
mod used;
mod versions;
mod walk;
mod wheel;

use std::net::SocketAddr;

use quorate_resp::{Args, Reply};

use self::reply::Making;
use crate::change::{Damaged, Journal};
use crate::command::{self, By, Call, Command, Flags, Refusal, Stop};
use crate::eviction::Eviction;
use crate::session::Replies;
use crate::slot::Slots;
use crate::{Millis, Session};

pub(crate) use config::{Config, ConfigError, HASH_MAX_ENTRIES, HASH_MAX_VALUE, MAX_CLIENTS};
pub use dump::Dump;
pub(crate) use heat::Heat;
pub use heat::HotKey;
pub use index::DATABASES;
pub(crate) use index::Key;
pub use info::Section;
pub(crate) use lease::Turn;
pub use scout::Scout;
pub(crate) use slow::SlowLog;
pub(crate) use space::{LONGEST, Space, Unkept};
pub(crate) use transaction::Watch;
pub(crate) use walk::Cursor;

/// The tick intervals without and with keys that have an expiry.
const IDLE: Millis = 500;
const OFTEN: Millis = 100;
/// The maximum expiry work per tick, so that requests are not delayed.
const STEPS: usize = 1000;

/// The engine's configuration.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The memory budget of the whole cache, in bytes.
    pub memory: u64,
    /// The eviction policy.
    pub eviction: Eviction,
    /// TTLs are shortened by a random amount of up to this percentage. Less than 100.
    pub jitter_percent: u8,
    /// Seeds the key hashes, so that clients cannot predict them, and random commands.
    pub seed: u64,
    /// Cluster mode: only the assigned slots are served, and only database 0 exists.
    pub cluster: bool,
    /// Whether changes are recorded for replication.
    pub journal: bool,
    /// The password that clients must authenticate with.
    pub password: Option<Vec<u8>>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            memory: 64 << 20,
            eviction: Eviction::default(),
            jitter_percent: 0,
            seed: 0,
            cluster: false,
            journal: false,
            password: None,
        }
    }
}

/// The use of the memory budget, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    /// The budget (`maxmemory`).
    pub budget: u64,
    /// The entry pages, including free chunks.
    pub entries: u64,
    /// The key index, eviction metadata and other lookup structures.
    pub index: u64,
    /// Memory outside the engine: the program, connections and the replication backlog.
    pub declared: u64,
}

impl Ledger {
    /// The total in use.
    pub fn used(&self) -> u64 {
        self.entries + self.index + self.declared
    }
}

/// Counters for `INFO` and metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Requests.
    pub commands: u64,
    /// Error replies.
    pub errors: u64,
    /// Keyspace hits.
    pub hits: u64,
    /// Keyspace misses.
    pub misses: u64,
    /// Expired keys.
    pub expired: u64,
    /// Evicted keys.
    pub evicted: u64,
}

/// The result of executing a request.
#[derive(Clone, Copy, Debug)]
pub enum Outcome {
    /// The reply is written.
    Done,
    /// The reply is written. Close the connection after sending it.
    Close,
    /// The command ran, but its reply is too large and was not written. Close the connection.
    Overflow,
    /// The keys' slot is not served here. No reply is written: the caller redirects the client.
    Elsewhere {
        /// The slot.
        slot: u16,
    },
    /// The caller must execute this command. No reply is written.
    Shell(&'static Command),
    /// The caller must reply with the number of replicas that have the client's writes.
    Wait(Wait),
}

/// The arguments of WAIT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wait {
    /// The number of replicas to wait for.
    pub replicas: u64,
    /// The timeout in milliseconds; 0 for none.
    pub millis: u64,
}

/// The keyspace with its command execution. It does no I/O.
#[derive(Debug)]
pub struct Engine {
    space: Space,
    config: Config,
    slow: SlowLog,
    heat: Heat,
    random: fastrand::Rng,
    jitter_percent: u8,
    password: Option<Vec<u8>>,
    in_cluster: bool,
    served: Slots,
    longest_reply: usize,
    making: Making,
}

impl Engine {
    /// An empty cache.
    pub fn new(settings: Settings) -> Self {
        let config = Config::default();
        Self {
            space: Space::new(&settings),
            slow: SlowLog::new(&config),
            config,
            heat: Heat::default(),
            random: fastrand::Rng::with_seed(settings.seed),
            jitter_percent: settings.jitter_percent,
            served: if settings.cluster {
                Slots::none()
            } else {
                Slots::all()
            },
            in_cluster: settings.cluster,
            password: settings.password,
            longest_reply: usize::MAX,
            making: Making::default(),
        }
    }

    /// Executes one request and appends the reply to `out`. Its changes form one journal frame.
    pub fn execute(
        &mut self,
        session: &mut Session,
        args: Args<'_>,
        now: Millis,
        out: &mut Vec<u8>,
    ) -> Outcome {
        let Some(name) = args.get(0) else {
            return Outcome::Done;
        };
        self.space.now = now;
        self.space.statistics.commands += 1;
        let start = out.len();
        let end = start.saturating_add(self.longest_reply);
        self.making = Making { start, end };
        let stopped = match self.admit(session, name, args) {
            Ok(command) => self.run(command, session, args, out),
            Err(stop) => Err(stop),
        };
        let outcome = match stopped {
            Ok(()) if self.making.is_given_up() => {
                out.truncate(start);
                Outcome::Overflow
            }
            Ok(()) => Outcome::Done,
            Err(stop) => self.stopped(stop, session, out, start),
        };
        self.space.passed();
        if session.replies != Replies::On {
            session.replies = match session.replies {
                Replies::SkipNext => Replies::Skip,
                Replies::Skip => {
                    out.truncate(start);
                    Replies::On
                }
                other => {
                    out.truncate(start);
                    other
                }
            };
        }
        outcome
    }

    fn stopped(
        &mut self,
        stop: Stop,
        session: &mut Session,
        out: &mut Vec<u8>,
        start: usize,
    ) -> Outcome {
        match stop {
            Stop::Refused(refusal) => {
                out.truncate(start);
                self.space.statistics.errors += 1;
                Reply::new(out, session.version).error(refusal);
                Outcome::Done
            }
            Stop::Close => Outcome::Close,
            Stop::Elsewhere(slot) => Outcome::Elsewhere { slot },
            Stop::Shell(command) => Outcome::Shell(command),
            Stop::Wait(wait) => Outcome::Wait(wait),
        }
    }

    /// Resolves and validates a request. A failure aborts the open transaction.
    fn admit(
        &mut self,
        session: &mut Session,
        name: &[u8],
        args: Args<'_>,
    ) -> Result<&'static Command, Stop> {
        let admitted = self.check(session, name, args);
        if let Err(Stop::Refused(_) | Stop::Elsewhere(_)) = admitted {
            session.spoil();
        }
        admitted
    }

    fn check(
        &mut self,
        session: &mut Session,
        name: &[u8],
        args: Args<'_>,
    ) -> Result<&'static Command, Stop> {
        let command = command::find(name).ok_or_else(|| Refusal::unknown(args))?;
        if !command.takes(args.len()) {
            return Err(Refusal::Arity(command.name).into());
        }
        if self.password.is_some() && !session.is_known && !command.flags.has(Flags::NO_AUTH) {
            return Err(Refusal::NoAuth.into());
        }
        if self.in_cluster {
            let routed = self.route(session, command, args);
            // The client considers the transaction finished whatever EXEC replies.
            if routed.is_err() && command.flags.has(Flags::RUNS_QUEUE) {
                session.discard();
            }
            routed?;
        }
        if self.heat.is_due() {
            let writes = command.is_write();
            for name in command.keys(args) {
                let hash = self.space.key(session.database, name).hash;
                self.heat.count(session.database, name, hash, writes);
            }
        }
        Ok(command)
    }

    fn run(
        &mut self,
        command: &'static Command,
        session: &mut Session,
        args: Args<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), Stop> {
        if session.transaction.is_some() && !command.flags.has(Flags::AT_ONCE) {
            return self.queue(command, session, args, out);
        }
        match command.by {
            By::Shell => Err(Stop::Shell(command)),
            By::Transaction(run) => run(self, session, args, out),
            By::Engine(run) if command.is_write() => self.write((command, run), session, args, out),
            By::Engine(run) => self.read((command, run), session, args, out),
        }
    }

    fn call<'a>(
        &'a mut self,
        command: &'static Command,
        session: &'a mut Session,
        args: Args<'a>,
        out: &'a mut Vec<u8>,
        end: usize,
    ) -> Call<'a> {
        Call {
            command,
            reply: Reply::new(out, session.version).until(end),
            space: &mut self.space,
            config: &mut self.config,
            slow: &mut self.slow,
            heat: &self.heat,
            random: &mut self.random,
            jitter_percent: self.jitter_percent,
            password: self.password.as_deref(),
            in_cluster: self.in_cluster,
            served: &self.served,
            session,
            args,
        }
    }

    /// Runs a bounded amount of active expiry. Returns the time of the next tick.
    pub fn tick(&mut self, now: Millis) -> Millis {
        self.space.now = now;
        self.heat.turn(now);
        let is_done = self.space.sweep(STEPS);
        self.space.journal.close();
        match is_done {
            false => now,
            true if self.space.expires_any() => now + OFTEN,
            true => now + IDLE,
        }
    }

    /// The changes since the journal was last cleared.
    pub fn journal(&mut self) -> &mut Journal {
        &mut self.space.journal
    }

    /// Switches replica mode, in which the engine neither expires nor evicts keys itself.
    pub fn follow(&mut self, yes: bool) {
        self.space.follows = yes;
        self.settle();
    }

    /// Applies a replicated frame. It evicts nothing, because the journal is paused and this node's own replicas would miss the
    /// evictions: see [`Engine::enforce_budget`].
    pub fn apply(&mut self, frame: crate::change::Frame<'_>, now: Millis) -> Result<(), Damaged> {
        self.space.now = now;
        let was_on = self.space.journal.pause();
        let follows = std::mem::replace(&mut self.space.follows, true);
        let applied = frame
            .changes()
            .try_for_each(|change| self.space.take_over(change?));
        self.space.follows = follows;
        self.space.journal.resume(was_on);
        applied
    }

    /// Evicts keys until memory is within the budget. A replica evicts nothing.
    pub fn settle(&mut self) {
        self.space.settle();
        self.space.journal.close();
    }

    /// Sets the served slots. Keys in other slots stay until they are dropped.
    pub fn serve(&mut self, slots: &Slots) {
        self.served = slots.clone();
    }

    /// Deletes everything in these slots.
    pub fn drop_slots(&mut self, slots: &Slots) {
        self.space.drop_slots(slots);
        self.space.journal.close();
    }

    /// How many keys a slot has.
    pub fn count_in_slot(&self, slot: u16) -> usize {
        self.space
            .index
            .table(0, slot)
            .map_or(0, |table| table.len())
    }

    /// Some keys of a slot.
    pub fn keys_in_slot(&self, slot: u16, at_most: usize) -> Vec<Vec<u8>> {
        let table = self.space.index.table(0, slot).into_iter();
        table
            .flat_map(table::Table::iter)
            .take(at_most)
            .map(|place| self.space.entry(place).key().to_vec())
            .collect()
    }

    /// How many keys a database has.
    pub fn len(&self, database: u8) -> usize {
        if database < DATABASES {
            self.space.len(database)
        } else {
            0
        }
    }

    /// Whether there is no key at all.
    pub fn is_empty(&self) -> bool {
        (0..DATABASES).all(|database| self.len(database) == 0)
    }

    /// Sets the `maxclients` that CONFIG GET reports.
    pub fn admits(&mut self, clients: usize) {
        self.config.set(MAX_CLIENTS, &clients.to_string());
    }

    /// How long a client may be idle before it is disconnected: CONFIG's `timeout`.
    pub fn idle_timeout(&self) -> Option<Millis> {
        let seconds = self.config.number(config::TIMEOUT).unsigned_abs();
        (seconds > 0).then_some(seconds * 1000)
    }

    /// Sets the maximum value and reply sizes, in bytes. A larger reply gives [`Outcome::Overflow`].
    pub fn limit(&mut self, value: usize, reply: usize) {
        self.space.longest = value;
        self.longest_reply = reply;
    }

    /// Sets how much of the budget the caller uses. An increase may evict keys.
    pub fn declare(&mut self, bytes: u64) {
        self.space.declare(bytes);
        self.space.journal.close();
    }

    /// The most that the caller could use after evicting everything evictable.
    pub fn most_declared(&self) -> u64 {
        self.space.most_declared() as u64
    }

    /// Sets how many temporary copies of a write exist until it is replicated. Memory is reserved for them.
    pub fn expect_copies(&mut self, copies: usize) {
        self.space.budget.copies = copies;
    }

    /// The current use of the budget.
    pub fn ledger(&self) -> Ledger {
        self.space.ledger()
    }

    /// The counters.
    pub fn statistics(&self) -> &Statistics {
        &self.space.statistics
    }

    /// The most requested keys of the last window. `tick` ends a window twice per second.
    pub fn hot_keys(&self) -> &[HotKey] {
        self.heat.hottest()
    }

    /// Sets CONFIG's `hot-key-requests`: the requests per second from which a key is hot.
    pub fn set_hot_key_requests(&mut self, requests: u32) {
        self.config
            .set(config::HOT_KEY_REQUESTS, &requests.to_string());
    }

    /// The number of keys at or above `hot-key-requests`.
    pub fn count_hot_keys(&self) -> usize {
        let least = self.config.number(config::HOT_KEY_REQUESTS);
        let is_hot = |hot: &&HotKey| hot.requests() as i64 >= least;
        self.hot_keys().iter().take_while(is_hot).count()
    }

    /// Adds a request to the slow log if it was slow, unless it may contain a password.
    pub fn timed(
        &mut self,
        session: &Session,
        args: Args<'_>,
        micros: u64,
        now: Millis,
        from: SocketAddr,
    ) {
        let may_be_told = || {
            let command = args.get(0).and_then(command::find);
            command.is_some_and(|command| !command.flags.has(Flags::NO_AUTH))
        };
        if self.slow.is_slow(micros) && may_be_told() {
            self.slow.note(session, args, micros, now, from);
        }
    }
}
