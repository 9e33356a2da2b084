//! Makes large Redis requests wait while they crowd the memory for clients.
//!
//! RESP does not announce a request's length, so half-read requests could fill the memory and wait
//! for each other. They are therefore read one at a time, in order, once they hold more than is left.
//! While writes are paused, none is read, because the complete ones cannot run and free their memory.

use std::collections::VecDeque;

use quorate_cache_core::Millis;
use quorate_server_base::client_memory::{Exhausted, SMALL_BYTES, Use};

use super::server::{READ_BUFFER_BYTES, Server};

/// The first connection is closed if it sends nothing for this long while others wait.
const MAX_STALL: Millis = 2000;
/// A longer time between two ticks is the member's own stall.
const MAX_TICK_GAP: Millis = 250;
/// The requests that are too small to wait may take 1/N of the memory.
const SMALL_REQUESTS_DIVISOR: usize = 32;
const MIN_SMALL_BYTES: usize = 4096;

#[derive(Default)]
pub struct UploadQueue {
    /// The IDs of the clients. Only the first is read.
    clients: VecDeque<u64>,
    /// For how long it has sent nothing.
    stall: Millis,
    last_tick: Millis,
}

impl Server {
    #[inline]
    fn are_requests_crowded(&self) -> bool {
        let held = self.external.requests.bytes();
        held > SMALL_BYTES && !self.has_room(held)
    }

    fn pauses_writes(&self) -> bool {
        self.engine.is_paused(super::now())
            || self.persistence_pauses_writes()
            || self.driver.as_ref().is_some_and(|it| it.pauses_writes())
    }

    /// How much a client that has sent `partial` bytes of a request may send next. With 0, it is
    /// woken at its turn.
    #[inline]
    pub fn read_limit(&mut self, id: u64, is_queued: &mut bool, partial: usize) -> usize {
        if !self.are_requests_crowded() {
            self.leave_upload_queue(id, is_queued);
            return READ_BUFFER_BYTES;
        }
        let share = self.engine.memory_usage().budget as usize / SMALL_REQUESTS_DIVISOR;
        let small = (share / self.clients.len()).clamp(MIN_SMALL_BYTES, READ_BUFFER_BYTES);
        if !*is_queued && partial < small {
            return small - partial;
        }
        if !std::mem::replace(is_queued, true) {
            self.uploads.clients.push_back(id);
        }
        if self.uploads.clients.front() == Some(&id) && !self.pauses_writes() {
            READ_BUFFER_BYTES
        } else {
            0
        }
    }

    /// Records that a queued client has sent more.
    pub fn on_upload_progress(&mut self) {
        self.uploads.stall = 0;
    }

    #[inline]
    pub fn leave_upload_queue(&mut self, id: u64, is_queued: &mut bool) {
        if !std::mem::take(is_queued) {
            return;
        }
        let queue = &mut self.uploads.clients;
        let position = queue.iter().position(|it| *it == id);
        queue.remove(position.expect("the client is queued"));
        if position == Some(0) {
            self.uploads.stall = 0;
            if let Some(next) = queue.front().and_then(|id| self.clients.get(*id)) {
                next.wake();
            }
        }
    }

    /// Wakes the waiting clients if memory has become free, or closes a first one that has stalled.
    pub fn check_uploads(&mut self, now: Millis) {
        let last_tick = std::mem::replace(&mut self.uploads.last_tick, now);
        if self.uploads.clients.is_empty() {
            return;
        }
        if self.uploads.clients.len() == 1 || self.pauses_writes() {
            self.uploads.stall = 0;
        } else {
            self.uploads.stall += now.saturating_sub(last_tick).min(MAX_TICK_GAP);
        }
        let queued = self.uploads.clients.iter();
        let mut clients = queued.filter_map(|id| self.clients.get(*id));
        if !self.are_requests_crowded() {
            clients.for_each(|client| client.wake());
        } else if let Some(first) = clients.next() {
            if self.uploads.stall > MAX_STALL {
                self.metrics.overflowed.inc();
                Exhausted(Use::Request).record();
                first.abort();
            } else {
                // It may wait for the end of a pause.
                first.wake();
            }
        }
    }
}
