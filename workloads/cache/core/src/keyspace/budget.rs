//! Enforces the Cache's memory budget (Redis's `maxmemory`). Keys are evicted before memory is allocated, for entries and for a
//! request's temporary needs.

use super::{Keyspace, MAX_VALUE_LEN, WriteError};
use crate::aof::DiskState;
use crate::memory::EntryAddr;
use crate::{Eviction, Settings};

/// A request may use this much without a reservation.
pub(crate) const UNRESERVED_BYTES: usize = 256 << 10;
/// A request may reserve at most 1/N of the memory.
const REQUEST_DIVISOR: usize = 4;
/// A request's journal frame may be 1/N of the memory. A replica buffers the whole frame before it can free any key.
const FRAME_DIVISOR: usize = 16;
/// The names of the keys evicted for one frame may be 1/N. For long keys, journalling the eviction costs more than it frees.
const EVICTED_KEYS_DIVISOR: usize = 32;
/// A replica cannot evict, so it may exceed the budget by 1/N for its own clients.
const REPLICA_CLIENTS_DIVISOR: usize = 32;
/// With `noeviction` and `volatile-*`, writes are refused while less than 1/N is free, so that clients can still read and delete.
const NO_EVICTION_HEADROOM_DIVISOR: usize = 16;
/// A script cannot evict, so its writes and its undo log may exceed the budget by 1/N.
const SCRIPT_OVERSHOOT_DIVISOR: usize = 32;
/// The result of a command such as `SUNIONSTORE` may exceed the budget by 1/N until it is stored.
const RESULT_OVERSHOOT_DIVISOR: usize = 16;
/// A frame must fit in one message of the cluster bus.
const MAX_RESULT_FRAME_BYTES: usize = MAX_VALUE_LEN / 2;

/// The use of the memory budget, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemoryUsage {
    /// The budget (`maxmemory`).
    pub budget: u64,
    /// The entry pages, including free chunks, and the collections.
    pub entries: u64,
    /// The part of `entries` that is collections, in the system allocator's heap.
    pub collections: u64,
    /// The key index, eviction metadata and other lookup structures.
    pub index: u64,
    /// Memory outside the engine: the program, connections and the replication backlog.
    pub external: u64,
}

impl MemoryUsage {
    /// The total in use.
    pub fn used(&self) -> u64 {
        self.entries + self.index + self.external
    }
}

/// The memory limit and the reservations against it.
#[derive(Debug)]
pub(super) struct MemoryBudget {
    bytes: usize,
    /// The configured limit. `CONFIG SET maxmemory` can only go lower.
    configured: usize,
    /// Memory outside the engine: the program, connections and the replication backlog.
    external: usize,
    /// Reserved for the current request: its reply, or the state that it adds to its session.
    transient: usize,
    /// The number of temporary copies of a write.
    copies: usize,
    /// The heap of the Lua interpreter, and the tables for pub/sub and tracking.
    engine: usize,
}

impl MemoryBudget {
    pub fn new(settings: &Settings) -> Self {
        Self {
            bytes: settings.memory as usize,
            configured: settings.memory as usize,
            external: 0,
            transient: 0,
            copies: 1,
            engine: 0,
        }
    }
}

impl Keyspace {
    /// Allocates a chunk. This may move or evict other entries.
    pub(super) fn allocate(&mut self, size: usize) -> Result<EntryAddr, WriteError> {
        // Where eviction may find no key, a command that was admitted must not fail half done.
        let is_admitted = !self.eviction.evicts_any_key() && size <= UNRESERVED_BYTES;
        if self.defers_eviction || is_admitted {
            return self
                .pages
                .allocate(size, usize::MAX)
                .ok_or(WriteError::OutOfMemory);
        }
        if size > self.data_limit(size) && !self.is_replica {
            return Err(WriteError::OutOfMemory);
        }
        loop {
            if let Some(addr) = self.pages.allocate(size, self.page_limit(size)) {
                return Ok(addr);
            }
            if !self.reclaim() {
                // A replica must store everything that its primary has, even beyond the budget.
                let limit = if self.is_replica { usize::MAX } else { 0 };
                return self
                    .pages
                    .allocate(size, limit)
                    .ok_or(WriteError::OutOfMemory);
            }
        }
    }

    /// Frees some memory, if possible. A replica never evicts: its primary decides that.
    fn reclaim(&mut self) -> bool {
        if self.free_garbage_step() {
            return true;
        }
        if self.defers_eviction {
            return false;
        }
        let may_evict = !self.is_replica
            && self.eviction != Eviction::Disabled
            && self.journal.deleted() <= self.budget.configured / EVICTED_KEYS_DIVISOR;
        self.pages.trim() || self.defragment() || may_evict && self.evict()
    }

    fn page_limit(&self, size: usize) -> usize {
        self.data_limit(size)
            .saturating_sub(self.collections.bytes())
    }

    fn data_bytes(&self) -> usize {
        self.pages.bytes() + self.collections.bytes()
    }

    /// Checks that the log can take a write, which may add data or not.
    #[inline]
    pub fn check_disk(&self, grows: bool) -> Result<(), WriteError> {
        match self.journal.log.as_ref().map(|log| log.disk) {
            Some(DiskState::Failed) => Err(WriteError::LogFailed),
            Some(DiskState::Full) if grows => Err(WriteError::DiskFull),
            _ => Ok(()),
        }
    }

    /// Checks that this many more bytes may be stored. A policy that evicts makes room later, if there can be any.
    #[inline]
    pub fn check_room(&mut self, bytes: impl FnOnce() -> usize) -> Result<(), WriteError> {
        self.check_disk(true)?;
        // A script cannot evict, so its writes count on the keys that can be evicted after it.
        let evicts_later =
            self.defers_eviction && self.eviction.is_volatile() && !self.wheel.is_empty();
        if self.eviction.evicts_any_key() || evicts_later {
            return (self.budget.bytes > self.budget.external)
                .then_some(())
                .ok_or(WriteError::OutOfMemory);
        }
        let needed = bytes() + self.budget.bytes / NO_EVICTION_HEADROOM_DIVISOR;
        while self.data_bytes() + needed > self.data_limit(0) {
            // Nothing is evicted for a write that cannot fit.
            if needed > self.data_limit(0) || !self.reclaim() {
                return Err(WriteError::OutOfMemory);
            }
        }
        Ok(())
    }

    /// Whether [`Self::check_room`] fails for lack of memory. A replica takes no writes of clients.
    pub fn lacks_memory_for(&mut self, bytes: usize) -> bool {
        // Asking must not evict.
        let can_evict = self.eviction.is_volatile() && !self.wheel.is_empty();
        !self.is_replica && !can_evict && self.check_room(|| bytes) == Err(WriteError::OutOfMemory)
    }

    /// Under a `volatile-*` policy, restores the headroom that earlier scripts have used.
    pub fn evict_for_script(&mut self) {
        if self.eviction.is_volatile() {
            // If there is no room, the script's first write is refused.
            let _ = self.check_room(|| 0);
        }
    }

    /// How large data and undo log may grow in a script that starts now.
    pub(super) fn script_limit(&self) -> usize {
        self.data_limit(0).max(self.data_bytes())
            + self.budget.configured / SCRIPT_OVERSHOOT_DIVISOR
    }

    /// The peak memory of the data and the running script's writes, if the request's journal frame ends at this size.
    fn script_bytes(&self, frame: usize) -> usize {
        let mut temporary = self.undo.bytes();
        if frame > self.budget.configured / FRAME_DIVISOR {
            let frame = frame.saturating_sub(self.undo.written_before);
            // The frame is copied only after the undo log has been freed.
            temporary = (temporary + frame).max(self.budget.copies * frame);
        }
        self.data_bytes() + temporary
    }

    /// The memory that is free during a script which holds `held` bytes outside the keyspace.
    pub fn free_bytes_in_script(&self, held: usize) -> usize {
        let overshoot = self.budget.configured / SCRIPT_OVERSHOOT_DIVISOR;
        let used = self.script_bytes(self.journal.written()) + held;
        self.undo.limit.saturating_sub(used + overshoot)
    }

    /// The largest reply that a script may read or return.
    pub fn max_script_reply_bytes(&self) -> usize {
        self.budget.configured / REQUEST_DIVISOR
    }

    /// Whether the running script has written more than memory can hold beside its `held` bytes.
    pub fn is_script_over_budget(&mut self, held: usize) -> bool {
        while self.script_bytes(self.journal.written()) + held > self.undo.limit {
            if !self.free_garbage_step() {
                return true;
            }
        }
        false
    }

    /// Whether a collection of this encoded size can be replicated in one step.
    pub(super) fn fits_one_frame(&self, bytes: usize) -> bool {
        let max = (self.budget.configured / FRAME_DIVISOR)
            .max(self.max_value_bytes)
            .min(MAX_RESULT_FRAME_BYTES);
        !self.journal.is_replicated() || bytes <= max
    }

    /// Admits a larger one nevertheless if the free memory holds it with all copies of its frame.
    pub(super) fn check_room_for_frame(
        &self,
        frame: usize,
        collection: usize,
    ) -> Result<(), WriteError> {
        if frame > MAX_RESULT_FRAME_BYTES {
            return Err(WriteError::ResultTooLarge);
        }
        if collection + (1 + self.budget.copies) * frame > self.max_result_bytes() {
            return Err(WriteError::NoRoomForResult);
        }
        Ok(())
    }

    /// The memory for a collection that a command builds from others, which it must not evict: what is free, and a margin.
    pub fn max_result_bytes(&self) -> usize {
        self.data_limit(0).saturating_sub(self.data_bytes())
            + self.budget.configured / RESULT_OVERSHOOT_DIVISOR
    }

    /// The memory that a consumer may add to a stream in one command. With `noeviction` it comes from the headroom, so that a full
    /// cache can be drained.
    pub fn room_for_edits(&self) -> usize {
        let max = self.budget.configured / FRAME_DIVISOR;
        if self.eviction.evicts_any_key() || self.eviction.is_volatile() && !self.wheel.is_empty() {
            return max;
        }
        let live = self.data_bytes() - self.collections.garbage.bytes();
        self.data_limit(0).saturating_sub(live).min(max)
    }

    pub fn configured_bytes(&self) -> usize {
        self.budget.configured
    }

    /// Ends the reservation, when the memory has become part of an entry.
    pub fn release_transient(&mut self) {
        self.budget.transient = 0;
    }

    pub fn set_engine_bytes(&mut self, bytes: usize) {
        self.budget.engine = bytes;
    }

    /// The memory available to data when an entry of this size is added. Headroom is kept for returning, moving or replicating
    /// the largest value, so that reading a value never evicts it.
    fn data_limit(&self, size: usize) -> usize {
        let size = match self.journal.is_replicated() {
            true => size.max(self.collections.largest()),
            false => size,
        };
        let (budget, value) = (&self.budget, self.pages.largest_dedicated().max(size));
        let temporary =
            value.max(budget.transient) + budget.copies * value.max(self.journal.written());
        let taken = self.overhead() + budget.external + temporary;
        budget.bytes.saturating_sub(taken)
    }

    /// The memory of the index and other metadata.
    fn overhead(&self) -> usize {
        self.index.bytes()
            + self.policy.size()
            + self.versions.size()
            + self.leases.size()
            + self.libraries.bytes()
            + self.large_hashes.size()
            + self.tier.reserved_bytes()
            + self.budget.engine
    }

    /// Evicts until memory is within the budget, as far as possible.
    pub fn enforce_budget(&mut self) {
        while self.pages.bytes() > self.page_limit(0) && self.reclaim() {}
    }

    /// The most that can be used outside the engine after evicting everything evictable.
    pub fn max_external_bytes(&self) -> usize {
        let mut max = self.budget.bytes;
        let mut unevictable = self.overhead();
        let live = self.data_bytes() - self.collections.garbage.bytes();
        if self.is_replica {
            max += max / REPLICA_CLIENTS_DIVISOR;
            // The primary may send the largest value at any time.
            unevictable += live + self.pages.largest_dedicated();
        } else if !self.eviction.evicts_any_key() {
            unevictable += live;
        }
        max.saturating_sub(unevictable)
    }

    /// Reserves temporary memory for the current request.
    pub fn reserve_transient(&mut self, bytes: usize) -> Result<(), WriteError> {
        if bytes <= UNRESERVED_BYTES {
            return Ok(());
        }
        let held = self.budget.external + bytes;
        if bytes > self.budget.configured / REQUEST_DIVISOR || held > self.max_external_bytes() {
            return Err(WriteError::OutOfMemory);
        }
        self.budget.transient = bytes;
        self.enforce_budget();
        let overshoot = if self.defers_eviction {
            self.budget.configured / SCRIPT_OVERSHOOT_DIVISOR
        } else {
            0
        };
        match self.is_replica
            || !self.eviction.evicts_any_key()
            || self.data_bytes() + held <= self.max_external_bytes() + overshoot
        {
            true => Ok(()),
            false => Err(WriteError::OutOfMemory),
        }
    }

    /// Releases the reservation and ends the request's journal frame.
    pub fn finish_request(&mut self) {
        self.has_written = false;
        self.budget.transient = 0;
        self.journal.end_frame();
    }

    /// Checks that the journal frame has room for `bytes` more. The next value is not counted, so a single value may exceed the
    /// limit. So may a script, which its client cannot split, if the free memory holds all copies of the frame.
    pub fn check_frame_size(&self, bytes: impl FnOnce() -> usize) -> Result<(), WriteError> {
        if !self.journal.is_replicated() {
            return Ok(());
        }
        let frame = self.journal.written() + bytes();
        let fits = frame <= self.budget.configured / FRAME_DIVISOR
            || self.undo.is_active
                && frame <= MAX_RESULT_FRAME_BYTES
                && self.script_bytes(frame) <= self.undo.limit;
        fits.then_some(()).ok_or(WriteError::FrameTooLarge)
    }

    pub fn memory_usage(&self) -> MemoryUsage {
        MemoryUsage {
            budget: self.budget.bytes as u64,
            entries: self.data_bytes() as u64,
            collections: self.collections.bytes() as u64,
            index: self.overhead() as u64,
            external: self.budget.external as u64,
        }
    }

    pub fn set_external_bytes(&mut self, bytes: u64) {
        self.budget.external = bytes as usize;
        self.enforce_budget();
    }

    pub fn set_write_copies(&mut self, copies: usize) {
        self.budget.copies = copies;
    }

    /// Lowers the limit, or restores it with `None`. Returns false if `bytes` exceeds the configured limit.
    pub fn set_maxmemory(&mut self, bytes: Option<u64>) -> bool {
        let bytes = bytes.map_or(self.budget.configured, |bytes| bytes as usize);
        if bytes > self.budget.configured {
            return false;
        }
        self.budget.bytes = bytes;
        self.enforce_budget();
        true
    }
}

#[cfg(test)]
mod tests;
