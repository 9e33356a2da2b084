//! One client's share of the memory for replies.
//!
//! Each request names the [room](ReplyMemory::room) that is reserved for its reply. If the reply is
//! larger, the replica undoes the request and names the size. The listener then
//! [reserves](ReplyMemory::reserve) that, and repeats the request.

use std::time::Duration;

use quorate_server_base::client_memory::{
    self, ClientMemory, Exhausted, Reservation, SMALL_BYTES, Use,
};

/// What fits the buffer that a connection has reserved. Such replies never wait.
const BUFFER_BYTES: usize = 4096;
const MAX_WAIT: Duration = Duration::from_secs(5);

pub struct ReplyMemory {
    memory: ClientMemory,
    reserved: Reservation,
    /// The size of the replies that exist, and are not yet being sent.
    held: usize,
    pub max_wait: Duration,
}

impl Default for ReplyMemory {
    fn default() -> Self {
        Self::new(client_memory::global())
    }
}

impl ReplyMemory {
    pub fn new(memory: &ClientMemory) -> Self {
        Self {
            memory: memory.clone(),
            reserved: memory.charge(Use::Reply, 0),
            held: 0,
            max_wait: MAX_WAIT,
        }
    }

    /// The size that further replies may have.
    pub fn room(&self) -> usize {
        (self.reserved.bytes() + BUFFER_BYTES).saturating_sub(self.held)
    }

    /// Reserves room for the expected replies, so that their requests run only once. It takes only
    /// memory that is plentiful.
    pub fn anticipate(&mut self, expected_bytes: usize) {
        let limit = self.memory.limit(Use::Reply);
        let available = self.memory.available(Use::Reply);
        let bytes = if available >= expected_bytes + limit / 4 {
            expected_bytes.max(SMALL_BYTES)
        } else if available >= limit / 8 {
            SMALL_BYTES
        } else {
            return;
        };
        // Without the memory, the request runs with less room.
        _ = self.try_grow_to(self.held + bytes);
    }

    /// Reserves room for a reply of this size, all at once. It waits only while it holds little,
    /// so that waiting clients cannot block each other.
    pub async fn reserve(&mut self, bytes: usize) -> Result<(), Exhausted> {
        let limit = self.memory.limit(Use::Reply);
        let exact = self.held + bytes;
        let most = if exact <= SMALL_BYTES {
            SMALL_BYTES
        } else {
            exact.max(limit / 2)
        };
        // The value may grow until the next attempt, and base64 adds a third.
        let total = most.min(exact + bytes / 3 + BUFFER_BYTES);
        let holds_little = self.held <= SMALL_BYTES;
        // The budget admits one reply of any size alone, which must not hold for a run of them.
        if (holds_little || total <= limit / 4 * 3) && self.try_grow_to(total).is_ok() {
            return Ok(());
        }
        self.reserved.shrink_to(self.held);
        if !holds_little {
            let exhausted = Exhausted(Use::Reply);
            exhausted.record();
            return Err(exhausted);
        }
        let reserved = self.memory.reserve_within(Use::Reply, total, self.max_wait);
        self.reserved = reserved.await?;
        Ok(())
    }

    /// Notes that more of the room is in use.
    pub fn hold(&mut self, more_bytes: usize) {
        self.held += more_bytes;
    }

    /// Notes the size of the replies that exist, and releases the rest.
    pub fn keep(&mut self, bytes: usize) {
        self.held = bytes;
        self.reserved.shrink_to(bytes);
    }

    /// Like [`Self::keep`], for replies that may have outgrown their room. Only large ones fail.
    pub fn try_keep(&mut self, bytes: usize) -> Result<(), Exhausted> {
        self.keep(bytes);
        let covered = self.try_grow_to(bytes.saturating_sub(BUFFER_BYTES));
        if bytes > SMALL_BYTES { covered } else { Ok(()) }
    }

    /// Hands the reservation to whatever sends the replies.
    pub fn take(&mut self) -> Reservation {
        self.held = 0;
        std::mem::replace(&mut self.reserved, self.memory.charge(Use::Reply, 0))
    }

    /// Like [`Self::take`], for a reply of this size after its encoding. Only a large one fails.
    pub fn take_encoded(&mut self, bytes: usize) -> Result<Reservation, Exhausted> {
        if bytes > SMALL_BYTES {
            self.try_grow_to(bytes)?;
        }
        let mut reserved = self.take();
        reserved.shrink_to(bytes);
        if bytes > BUFFER_BYTES {
            reserved.grow(bytes - reserved.bytes());
        }
        Ok(reserved)
    }

    fn try_grow_to(&mut self, bytes: usize) -> Result<(), Exhausted> {
        match bytes.saturating_sub(self.reserved.bytes()) {
            0 => Ok(()),
            more => self.reserved.try_grow(more),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use quorate_server_base::client_memory::Limits;

    use super::*;

    const MIB: usize = 1 << 20;

    /// Large reservations may take 12 MiB.
    fn budget() -> ClientMemory {
        ClientMemory::new(Limits {
            connections: 0,
            requests: 0,
            replies: 16 * MIB,
        })
    }

    #[tokio::test]
    async fn a_large_reply_waits_for_its_room_and_a_small_one_passes_it() {
        let budget = budget();
        let stalled = budget.try_reserve(Use::Reply, 12 * MIB).unwrap();
        let [mut large, mut small] = [(); 2].map(|()| ReplyMemory::new(&budget));
        large.anticipate(MIB);
        assert_eq!(large.room(), BUFFER_BYTES);
        let mut waiting = Box::pin(large.reserve(MIB));
        assert!((&mut waiting).now_or_never().is_none());
        assert_eq!(small.reserve(SMALL_BYTES).now_or_never(), Some(Ok(())));
        assert_eq!(budget.used(Use::Reply), 12 * MIB + SMALL_BYTES);
        drop(stalled);
        waiting.await.unwrap();
        assert!(large.room() > MIB);
        assert_eq!(large.take_encoded(MIB).unwrap().bytes(), MIB);
    }

    #[tokio::test]
    async fn a_client_is_refused_after_its_wait_or_at_once_if_it_holds_much() {
        let budget = budget();
        let [mut holder, mut other] = [(); 2].map(|()| ReplyMemory::new(&budget));
        holder.reserve(11 * MIB).await.unwrap();
        holder.keep(11 * MIB);
        let exhausted = Err(Exhausted(Use::Reply));
        assert_eq!(holder.reserve(2 * MIB).now_or_never(), Some(exhausted));
        other.max_wait = Duration::from_millis(10);
        assert_eq!(other.reserve(2 * MIB).await, exhausted);
        assert_eq!(budget.used(Use::Reply), 11 * MIB);
    }

    #[test]
    fn anticipated_replies_leave_memory_for_known_ones() {
        let budget = budget();
        let mut clients = Vec::from_iter((0..1000).map(|_| ReplyMemory::new(&budget)));
        clients.iter_mut().for_each(|it| it.anticipate(MIB));
        assert!(clients[0].room() > MIB);
        assert!(budget.try_reserve(Use::Reply, MIB).is_ok());
        clients.iter_mut().for_each(|it| it.keep(0));
        assert_eq!(budget.used(Use::Reply), 0);
    }
}
