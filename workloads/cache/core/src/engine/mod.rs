//! The Cache's storage engine: executes Redis requests one at a time, each to completion.

#[cfg(test)]
mod accounting_tests;
#[cfg(test)]
mod aof_tests;
mod backends;
mod clients;
#[cfg(test)]
mod collection_tests;
#[cfg(test)]
mod cost_tests;
#[cfg(test)]
mod demotion_tests;
#[cfg(test)]
mod discovery_tests;
mod dispatch;
mod events;
mod export;
#[cfg(test)]
mod export_tests;
#[cfg(test)]
mod field_expiry_tests;
mod functions;
mod info;
#[cfg(test)]
mod journal_tests;
#[cfg(test)]
mod large_collection_tests;
#[cfg(test)]
mod library_tests;
#[cfg(test)]
mod limit_tests;
#[cfg(test)]
mod memory_tests;
#[cfg(test)]
mod model_tests;
#[cfg(test)]
mod origin_tests;
mod persistence;
#[cfg(test)]
mod persistence_tests;
mod prefetch;
mod reply;
#[cfg(test)]
mod result_tests;
mod route;
#[cfg(test)]
mod script_tests;
mod scripting;
#[cfg(test)]
mod server_interface_tests;
mod snapshot;
#[cfg(test)]
pub(crate) mod tests;
#[cfg(test)]
mod tier_tests;
mod transaction;
#[cfg(test)]
mod transcript_tests;
#[cfg(test)]
mod unsharded_tests;
#[cfg(test)]
mod volatile_tests;
mod write_through;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_resp::{Args, Reply};

use self::reply::PendingReply;
use self::scripting::Scripting;
use self::write_through::ShortenedExpiry;
use crate::blocking::Block;
use crate::change::{CorruptFrame, Journal, LibraryPolicy};
use crate::command::{Call, Command, Flags, Wait};
use crate::config::{self, Config};
use crate::hot_keys::{HotKey, HotKeys};
use crate::keyspace::{DATABASES, DefragCursor, Keyspace, MemoryUsage, Statistics};
use crate::origin::Origin;
use crate::services::Services;
use crate::slot::Slots;
use crate::slow_log::SlowLog;
use crate::{Millis, Session, Settings};

pub use backends::Io;
pub use info::{Section, render_info, requested_sections};
pub use prefetch::Prefetcher;
pub use snapshot::Snapshot;

/// The tick intervals without and with keys that have an expiry.
const IDLE_TICK_INTERVAL: Millis = 500;
const EXPIRY_TICK_INTERVAL: Millis = 100;
/// More than a batch of constant-time reads takes.
const QUICK_MICROS: u64 = 100;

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
    Redirect { slot: u16 },
    /// The caller must execute this command. No reply is written.
    Server(&'static Command),
    /// The caller must reply with the number of replicas that have the client's writes.
    Wait(Wait),
    /// The client waits for an element. No reply is written: see [`Engine::next_ready_client`].
    Blocked(Block),
    /// The request has not run: see [`Engine::take_io`].
    NeedsIo,
}

/// The keyspace with its command execution. It does no I/O.
#[derive(Debug)]
pub struct Engine {
    keyspace: Keyspace,
    config: Config,
    slow_log: SlowLog,
    hot_keys: HotKeys,
    /// The reads that allow stale values, including those for other shards.
    stale_reads: HotKeys,
    random: fastrand::Rng,
    jitter_percent: u8,
    max_expiry_steps: usize,
    services: Services,
    scripting: Scripting,
    /// The cause of the latest error reply, until the server takes it.
    refusal: Option<quorate_wire::RefusalCause>,
    origins: Vec<Origin>,
    /// The keys that are being written to their origins.
    origin_writes: BTreeMap<Vec<u8>, Option<ShortenedExpiry>>,
    needed_io: Vec<(Vec<u8>, Io)>,
    /// Whether a transaction or script is running.
    is_nested: bool,
    /// The command of the latest request, if it ran.
    last_command: Option<&'static Command>,
    in_cluster: bool,
    /// Whether clients see a Redis Cluster.
    is_sharded: bool,
    served: Slots,
    max_reply_bytes: usize,
    pending_reply: PendingReply,
}

impl Engine {
    /// An empty cache.
    pub fn new(settings: Settings) -> Self {
        let config = Config::new(&settings);
        Self {
            keyspace: Keyspace::new(&settings),
            slow_log: SlowLog::new(&config),
            config,
            hot_keys: HotKeys::default(),
            stale_reads: HotKeys::exact(),
            random: fastrand::Rng::with_seed(settings.seed),
            jitter_percent: settings.jitter_percent,
            max_expiry_steps: settings.max_expiry_steps,
            served: if settings.cluster {
                Slots::none()
            } else {
                Slots::all()
            },
            in_cluster: settings.cluster,
            is_sharded: settings.is_sharded(),
            services: Services::new(&settings),
            scripting: Scripting::new(&settings),
            refusal: None,
            origins: settings.origins,
            origin_writes: BTreeMap::new(),
            needed_io: Vec::new(),
            is_nested: false,
            last_command: None,
            max_reply_bytes: usize::MAX,
            pending_reply: PendingReply::default(),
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
            reply: Reply::new(out, session.version).with_limit(end),
            keyspace: &mut self.keyspace,
            config: &mut self.config,
            slow_log: &mut self.slow_log,
            hot_keys: &self.hot_keys,
            random: &mut self.random,
            jitter_percent: self.jitter_percent,
            services: &mut self.services,
            is_nested: self.is_nested,
            in_cluster: self.in_cluster,
            is_sharded: self.is_sharded,
            served: &self.served,
            session,
            args,
        }
    }

    /// Runs a bounded amount of active expiry and lazy freeing. Returns the time of the next tick.
    pub fn tick(&mut self, now: Millis) -> Millis {
        self.keyspace.now = now;
        self.hot_keys.rotate_window(now);
        self.stale_reads.rotate_window(now);
        let used_bytes = self.memory_usage().used();
        self.services.record_memory(used_bytes);
        self.shrink_tracking();
        let Services {
            tracking, outbox, ..
        } = &mut self.services;
        let is_tracking_done = tracking.invalidate_due(now, self.max_expiry_steps, outbox);
        self.keyspace
            .set_engine_bytes(self.scripting.bytes() + self.services.tracking.bytes());
        let is_done = self.keyspace.expire_due(self.max_expiry_steps);
        self.keyspace.journal.end_frame();
        let has_freed = self.keyspace.free_garbage_step();
        match is_done && is_tracking_done && !has_freed {
            false => now,
            true if self.keyspace.expires_any() => now + EXPIRY_TICK_INTERVAL,
            true => now + IDLE_TICK_INTERVAL,
        }
    }

    /// The changes since the journal was last cleared, in complete frames.
    pub fn journal(&mut self) -> &mut Journal {
        // No request is running, so an open frame has changes that happened outside one.
        self.keyspace.journal.end_frame();
        &mut self.keyspace.journal
    }

    /// Switches replica mode, in which the engine neither expires nor evicts keys itself.
    pub fn set_replica(&mut self, is_replica: bool) {
        if is_replica {
            // The new primary does not replicate the deletion of a missing key, which would void a lease.
            self.keyspace.leases.clear();
        }
        self.keyspace.is_replica = is_replica;
        self.enforce_budget();
    }

    /// Applies a replicated frame. It evicts nothing, because the journal is paused and this node's own replicas would miss the
    /// evictions: see [`Engine::enforce_budget`].
    pub fn apply(
        &mut self,
        frame: crate::change::Frame<'_>,
        now: Millis,
    ) -> Result<(), CorruptFrame> {
        self.keyspace.now = now;
        let was_enabled = self.keyspace.journal.pause();
        let was_replica = std::mem::replace(&mut self.keyspace.is_replica, true);
        let applied = frame
            .changes()
            .try_for_each(|change| self.keyspace.apply_change(change?));
        self.keyspace.repack();
        self.keyspace.is_replica = was_replica;
        self.keyspace.has_written = false;
        self.keyspace.journal.resume(was_enabled);
        applied.inspect(|()| self.keyspace.journal.log_applied(frame))
    }

    /// Evicts keys until memory is within the budget. A replica evicts nothing.
    pub fn enforce_budget(&mut self) {
        self.keyspace.enforce_budget();
        self.keyspace.journal.end_frame();
    }

    /// Runs one bounded step of active defragmentation, which changes no value. Returns whether the pass has more steps.
    pub fn defragment_heap(&mut self, cursor: &mut DefragCursor) -> bool {
        self.keyspace.defragment_heap(cursor)
    }

    /// Counts a read on a replica for this primary's eviction policy.
    pub fn touch(&mut self, name: &[u8]) {
        self.keyspace.touch_key(&self.keyspace.key(0, name));
    }

    /// Whether clients see a Redis Cluster.
    pub fn is_sharded(&self) -> bool {
        self.is_sharded
    }

    /// The slots whose requests are not redirected.
    pub fn served_slots(&self) -> &Slots {
        &self.served
    }

    /// Sets the served slots. Keys in other slots stay until they are dropped.
    pub fn set_served_slots(&mut self, slots: &Slots) {
        self.served = slots.clone();
    }

    /// Sets the slots that a migration is copying to this node. It leaves their expiry to the source.
    pub(crate) fn set_importing_slots(&mut self, slots: Option<&Slots>) {
        self.keyspace.set_importing(slots);
    }

    /// Deletes everything in these slots.
    pub fn drop_slots(&mut self, slots: &Slots) {
        self.keyspace.drop_slots(slots);
        self.keyspace.journal.end_frame();
    }

    /// Deletes all function libraries.
    pub(crate) fn drop_libraries(&mut self) {
        if !self.keyspace.libraries.is_empty() {
            self.keyspace.store_libraries(&[], LibraryPolicy::Replace);
            self.keyspace.journal.end_frame();
        }
    }

    /// How many keys a slot has.
    pub fn count_in_slot(&self, slot: u16) -> usize {
        self.keyspace.count_in_slot(slot)
    }

    /// Some keys of a slot.
    pub fn keys_in_slot(&self, slot: u16, limit: usize) -> Vec<Vec<u8>> {
        let keys = self.keyspace.keys_in_slot(slot);
        keys.take(limit).map(<[u8]>::to_vec).collect()
    }

    /// How many keys a database has.
    pub fn len(&self, database: u8) -> usize {
        if database < DATABASES {
            self.keyspace.len(database)
        } else {
            0
        }
    }

    /// Whether there is no key at all.
    pub fn is_empty(&self) -> bool {
        (0..DATABASES).all(|database| self.len(database) == 0)
    }

    /// Sets the `maxclients` that CONFIG GET reports.
    pub fn set_max_clients(&mut self, clients: usize) {
        self.config.set(config::MAX_CLIENTS, &clients.to_string());
    }

    /// How long a client may be idle before it is disconnected: CONFIG's `timeout`.
    pub fn idle_timeout(&self) -> Option<Millis> {
        let seconds = self.config.number(config::TIMEOUT).unsigned_abs();
        (seconds > 0).then_some(seconds * 1000)
    }

    /// Sets the maximum value and reply sizes, in bytes. A larger reply gives [`Outcome::Overflow`].
    pub fn set_size_limits(&mut self, value: usize, reply: usize) {
        self.keyspace.max_value_bytes = value;
        self.max_reply_bytes = reply;
    }

    /// Sets how much of the budget the caller uses. An increase may evict keys.
    pub fn set_external_bytes(&mut self, bytes: u64) {
        self.keyspace.set_external_bytes(bytes);
        self.keyspace.journal.end_frame();
    }

    /// The most that the caller could use after evicting everything evictable.
    pub fn max_external_bytes(&self) -> u64 {
        self.keyspace.max_external_bytes() as u64
    }

    /// Sets how many temporary copies of a write exist until it is replicated. Memory is reserved for them.
    pub fn set_write_copies(&mut self, copies: usize) {
        self.keyspace.set_write_copies(copies);
    }

    /// The current use of the budget.
    pub fn memory_usage(&self) -> MemoryUsage {
        self.keyspace.memory_usage()
    }

    /// The counters.
    pub fn statistics(&self) -> &Statistics {
        &self.keyspace.statistics
    }

    /// The most requested keys of the last window. `tick` ends a window twice per second.
    pub fn hot_keys(&self) -> &[HotKey] {
        self.hot_keys.hottest()
    }

    /// Sets CONFIG's `hot-key-requests`: the requests per second from which a key is hot.
    pub fn set_hot_key_requests(&mut self, requests: u32) {
        self.config
            .set(config::HOT_KEY_REQUESTS, &requests.to_string());
    }

    /// The number of keys at or above `hot-key-requests`.
    pub fn count_hot_keys(&self) -> usize {
        let threshold = self.config.number(config::HOT_KEY_REQUESTS);
        let is_hot = |hot: &&HotKey| hot.requests() as i64 >= threshold;
        self.hot_keys().iter().take_while(is_hot).count()
    }

    /// Counts a read that allows a stale value, and returns whether its key is hot. Such reads arrive at all `members`, so each
    /// compares its own count with its share of `hot-key-requests`.
    pub fn count_stale_read(&mut self, key: &[u8], members: usize) -> bool {
        self.stale_reads
            .count(0, key, self.keyspace.hashing().hash(key), false);
        let threshold = self.config.number(config::HOT_KEY_REQUESTS) as u64;
        [(&self.hot_keys, 1), (&self.stale_reads, members as u64)]
            .iter()
            .any(|(counted, factor)| {
                counted
                    .hottest()
                    .iter()
                    .take_while(|hot| hot.requests() * factor >= threshold)
                    .any(|hot| hot.key == key)
            })
    }

    /// Lets the latest request be timed together with the next, which has the same command. Returns false unless it is a
    /// constant-time read, which takes little more than reading the clock, and is far from the slow log's threshold.
    #[inline]
    pub fn share_duration(&mut self) -> bool {
        let is_quick = |it: &Command| it.flags.has(Flags::READ) && it.flags.has(Flags::FAST);
        match self.last_command {
            Some(command) if is_quick(command) && !self.slow_log.is_slow(QUICK_MICROS) => {
                self.services.stats.of(command.index()).untimed += 1;
                true
            }
            _ => false,
        }
    }

    /// Records how long the latest request took. A request that may contain a password stays out of the slow log.
    pub fn record_duration(
        &mut self,
        session: &Session,
        args: Args<'_>,
        duration: Duration,
        now: Millis,
    ) {
        let Some(command) = self.last_command.take() else {
            return;
        };
        let nanos = duration.as_nanos() as u64;
        let (micros, millis) = (nanos / 1000, nanos / 1_000_000);
        self.services.stats.record_duration(command.index(), nanos);
        if millis >= self.config.latency_threshold_millis {
            self.services.spikes.record(now / 1000, millis);
        }
        if self.slow_log.is_slow(micros)
            && !command.flags.has(Flags::NO_AUTH)
            && command.name != "acl"
        {
            self.slow_log
                .record(session, args, micros, now, session.peer());
        }
    }
}
