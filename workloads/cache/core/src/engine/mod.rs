//! The engine: one total order of requests, each answered at once.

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

/// How often the engine wants to be called where it has nothing to do, and where entries will expire.
const IDLE: Millis = 500;
const OFTEN: Millis = 100;
/// Entries that are looked at for their expiry before the next request has its turn.
const STEPS: usize = 1000;

/// What an engine is made with.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The budget: all that the cache may hold, in bytes.
    pub memory: u64,
    /// Who goes when there is no room.
    pub eviction: Eviction,
    /// By up to so many percent of its time to live, less than 100, an entry expires sooner.
    pub jitter_percent: u8,
    /// For hashes that no client can foresee, and for RANDOMKEY.
    pub seed: u64,
    /// Whether it is one of many: then it answers for the slots it was told to serve, and only database 0 exists.
    pub cluster: bool,
    /// Whether changes are to be noted for others.
    pub journal: bool,
    /// What a client has to say before anything else, if anything.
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

/// What the budget is spent on, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    /// What there is.
    pub budget: u64,
    /// The pages that entries lie in, with their holes.
    pub entries: u64,
    /// What leads to the entries, and what is known of their use.
    pub index: u64,
    /// What was declared: the program, connections, backlog.
    pub declared: u64,
}

impl Ledger {
    /// All that is spent.
    pub fn used(&self) -> u64 {
        self.entries + self.index + self.declared
    }
}

/// What happened, in numbers that only grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Requests.
    pub commands: u64,
    /// Those that were answered with an error.
    pub errors: u64,
    /// Keys that were read and there.
    pub hits: u64,
    /// Keys that were read and not there.
    pub misses: u64,
    /// Entries that expired.
    pub expired: u64,
    /// Entries that went to make room.
    pub evicted: u64,
}

/// What became of a request.
#[derive(Clone, Copy, Debug)]
pub enum Outcome {
    /// It is answered.
    Done,
    /// It is answered, and the connection is to be closed when the answer has left.
    Close,
    /// It was run, but its reply is too long: the connection is to be closed. Nothing is written.
    Overflow,
    /// Its keys are in a slot that is not served here. Nothing is written: the caller knows who serves it.
    Elsewhere {
        /// The slot.
        slot: u16,
    },
    /// It is a command of the caller's. Nothing is written.
    Shell(&'static Command),
    /// It is to be answered with how many replicas have what the client wrote. Nothing is written.
    Wait(Wait),
}

/// What WAIT asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wait {
    /// So many replicas are enough.
    pub replicas: u64,
    /// After so many milliseconds fewer are; after 0 never.
    pub millis: u64,
}

/// The cache.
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

    /// Answers one request at the end of `out`. What it changed is one frame of the journal.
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

    /// The command of a request that may be run, or queued.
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
            // Whatever EXEC answers, its client takes the transaction to be over.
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

    /// Deletes what has expired, a bounded piece of it. Returns when it wants to be called again.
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

    /// What changed since the journal was cleared.
    pub fn journal(&mut self) -> &mut Journal {
        &mut self.space.journal
    }

    /// From now on it takes over what a primary did, and neither expires nor evicts by itself; or it does so again.
    pub fn follow(&mut self, yes: bool) {
        self.space.follows = yes;
        self.settle();
    }

    /// Takes over what a primary noted. No key goes for it, since those who follow this one would not be told: see
    /// [`Engine::settle`].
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

    /// Lets keys go until the budget is kept, unless it follows.
    pub fn settle(&mut self) {
        self.space.settle();
        self.space.journal.close();
    }

    /// Answers for these slots from now on. What is in others stays until it is dropped.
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

    /// So many clients may be connected: CONFIG tells it.
    pub fn admits(&mut self, clients: usize) {
        self.config.set(MAX_CLIENTS, &clients.to_string());
    }

    /// How long a client may be idle before it is disconnected: CONFIG's `timeout`.
    pub fn idle_timeout(&self) -> Option<Millis> {
        let seconds = self.config.number(config::TIMEOUT).unsigned_abs();
        (seconds > 0).then_some(seconds * 1000)
    }

    /// No value grows beyond `value` bytes. A reply that is longer than `reply` is not made: [`Outcome::Overflow`].
    pub fn limit(&mut self, value: usize, reply: usize) {
        self.space.longest = value;
        self.longest_reply = reply;
    }

    /// What the caller holds of the budget. If that is more than before, entries may have to go.
    pub fn declare(&mut self, bytes: u64) {
        self.space.declare(bytes);
        self.space.journal.close();
    }

    /// The most that the caller can hold, when all has gone that can.
    pub fn most_declared(&self) -> u64 {
        self.space.most_declared() as u64
    }

    /// What is written is there so many times more until it has left: room is kept for that.
    pub fn expect_copies(&mut self, copies: usize) {
        self.space.budget.copies = copies;
    }

    /// What the budget is spent on.
    pub fn ledger(&self) -> Ledger {
        self.space.ledger()
    }

    /// What happened.
    pub fn statistics(&self) -> &Statistics {
        &self.space.statistics
    }

    /// The keys that are asked for most, by the last count, which `tick` ends twice a second.
    pub fn hot_keys(&self) -> &[HotKey] {
        self.heat.hottest()
    }

    /// From so many requests a second on a key is a hot one: CONFIG's `hot-key-requests`.
    pub fn set_hot_key_requests(&mut self, requests: u32) {
        self.config
            .set(config::HOT_KEY_REQUESTS, &requests.to_string());
    }

    /// How many of them are asked for as often as CONFIG's `hot-key-requests` says, or more often.
    pub fn count_hot_keys(&self) -> usize {
        let least = self.config.number(config::HOT_KEY_REQUESTS);
        let is_hot = |hot: &&HotKey| hot.requests() as i64 >= least;
        self.hot_keys().iter().take_while(is_hot).count()
    }

    /// A request of this client took so many microseconds: SLOWLOG tells of it, if that is long, and if it holds no password.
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
