//! Counts the Cache server's connection and replication buffers against its memory limit, and evicts keys to make room for them.

use bytes::Bytes;
use quorate_cache_core::Millis;
use quorate_server_base::client_memory::{Exhausted, SMALL_BYTES, Use};
use quorate_server_base::refusals::{self, Cause};

use super::external_memory::{CONNECTIONS_DIVISOR, IDLE_CONNECTION_BYTES, ReserveError};
use super::server::{READ_BUFFER_BYTES, Server};
use crate::reservation::Reservation;

/// Connections may always use 1/N of the budget, even if nothing can be evicted, as on a replica.
const GUARANTEED_DIVISOR: u64 = 64;
/// The same, if `CONFIG SET maxmemory` has left almost no budget.
const MIN_GUARANTEED_BYTES: u64 = 64 << 10;
/// External memory may grow by this much before the engine is told ahead of the next tick.
const MAX_UNREPORTED_BYTES: u64 = 256 << 10;

impl Server {
    /// Updates the size of a connection's requests from `before` to `now`. Returns false if that exceeds the limit.
    pub fn account_requests(&mut self, before: &mut usize, now: usize) -> bool {
        let fits = self.may_resize(Use::Request, *before, now);
        let held = if fits { now } else { 0 };
        self.external.requests.replace(before, held);
        self.report_growth();
        fits
    }

    /// The same for its replies or its messages.
    pub fn account_replies(&mut self, before: &mut usize, now: usize) -> bool {
        let fits = self.may_resize(Use::Reply, *before, now);
        let held = if fits { now } else { 0 };
        self.external.replies.replace(before, held);
        self.report_growth();
        fits
    }

    fn may_resize(&self, usage: Use, before: usize, now: usize) -> bool {
        // Large buffers can fill the whole share, which must not disconnect the other clients.
        let margin = || match now {
            ..=SMALL_BYTES => self.engine.memory_usage().budget / GUARANTEED_DIVISOR,
            _ => 0,
        };
        let fits = now <= before || self.has_room_within(now - before, margin());
        if !fits {
            Exhausted(usage).record();
        }
        fits
    }

    /// Grows another thread's reservation. [`Server::report_growth`] then evicts keys for it.
    pub fn reserve(
        &mut self,
        reservation: &mut Reservation,
        more: usize,
    ) -> Result<(), ReserveError> {
        if (reservation.bytes() + more) as u64
            > self.engine.memory_usage().budget / CONNECTIONS_DIVISOR
        {
            refusals::record(Cause::Invalid, "the request is too large");
            return Err(ReserveError(
                "OOM The request and its copies need more than a quarter of the memory",
            ));
        }
        if !self.has_room(more) {
            refusals::record(
                Cause::Overloaded,
                "the clients' buffers use too much memory",
            );
            return Err(ReserveError(
                "TRYAGAIN Other clients' buffers use too much memory",
            ));
        }
        self.external.reserve(reservation, more);
        Ok(())
    }

    /// Takes the output buffer for another thread. A large one stays charged until it is dropped.
    pub fn take_output(&mut self) -> Result<Bytes, ReserveError> {
        let bytes = std::mem::take(&mut self.output);
        if bytes.len() <= IDLE_CONNECTION_BYTES {
            return Ok(bytes.into());
        }
        let mut reservation = Reservation::default();
        self.reserve(&mut reservation, bytes.len())?;
        Ok(reservation.attach(bytes))
    }

    /// Whether connections may use this many more bytes.
    pub fn has_room(&self, more: usize) -> bool {
        self.has_room_within(more, 0)
    }

    /// The same, if they may exceed each limit by `margin`.
    fn has_room_within(&self, more: usize, margin: u64) -> bool {
        let budget = self.engine.memory_usage().budget;
        let held = ((self.external.client_bytes() + more) as u64).saturating_sub(margin);
        let can_evict_enough =
            self.external_bytes() + more as u64 <= self.engine.max_external_bytes() + margin;
        held <= (budget / GUARANTEED_DIVISOR).max(MIN_GUARANTEED_BYTES)
            || held <= budget / CONNECTIONS_DIVISOR && can_evict_enough
    }

    /// The external memory that is tracked explicitly: connections, replication and snapshots.
    fn tracked_bytes(&self) -> u64 {
        let connections = self.external.client_bytes() + self.clients.len() * IDLE_CONNECTION_BYTES;
        let backlog = self
            .driver
            .as_ref()
            .map_or(0, |driver| driver.node().memory_bytes());
        (connections + READ_BUFFER_BYTES + self.snapshots.reserved_bytes) as u64 + backlog
    }

    fn external_bytes(&self) -> u64 {
        self.tracked_bytes() + self.external.process_overhead_bytes()
    }

    /// Evicts keys now if external memory has grown a lot. By the next tick, connections could have used their whole share.
    pub fn report_growth(&mut self) {
        if self.external_bytes() > self.engine.memory_usage().external + MAX_UNREPORTED_BYTES {
            self.engine.set_external_bytes(self.external_bytes());
            self.on_executed(super::now());
        }
    }

    /// Samples the resident set size and defragments the heap, if that is due.
    pub fn sample_rss(&mut self, now: Millis) {
        let rss = self.external.rss.as_ref();
        if !rss.is_some_and(|rss| rss.is_due(now)) {
            return;
        }
        let usage = self.engine.memory_usage();
        let known = usage.entries + usage.index + self.tracked_bytes();
        if let Some(rss) = &mut self.external.rss {
            let holes = rss.sample(known, &usage, now);
            self.external.defragmenter.run(&mut self.engine, holes);
        }
        self.report_growth();
    }

    /// Reports the external memory to the engine, including decreases.
    pub fn report_external_bytes(&mut self, now: Millis) {
        self.external.requests.release_slack();
        self.external.replies.release_slack();
        self.sample_rss(now);
        self.engine.set_external_bytes(self.external_bytes());
    }
}
