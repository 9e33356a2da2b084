//! Advisory FIFO latches, which make read-modify-write cycles on one key take turns.
//!
//! They exist only in the leader's memory. Losing one is safe, because the write that follows is
//! conditional on the version that was read.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use quorate_raft::Now;

use super::context::Token;
use crate::api::LatchId;

pub(super) struct Latches {
    timeout: Duration,
    held: BTreeMap<Bytes, Latch>,
    /// Waiters that now hold their latch.
    granted: VecDeque<Token>,
}

struct Latch {
    owner: LatchId,
    expires: Now,
    waiters: VecDeque<(LatchId, Token)>,
}

impl Latches {
    pub fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            held: BTreeMap::new(),
            granted: VecDeque::new(),
        }
    }

    /// Returns whether `owner` holds the latch. Otherwise `waiter` is queued.
    pub fn acquire(&mut self, key: &Bytes, owner: LatchId, waiter: Token, now: Now) -> bool {
        let free = Latch {
            owner,
            expires: now + self.timeout,
            waiters: VecDeque::new(),
        };
        let latch = self.held.entry(key.clone()).or_insert(free);
        if latch.owner != owner {
            latch.waiters.push_back((owner, waiter));
        }
        latch.owner == owner
    }

    /// Passes the latch on, if `owner` holds it.
    pub fn release(&mut self, key: &[u8], owner: LatchId, now: Now) {
        let Some(latch) = self.held.get_mut(key).filter(|latch| latch.owner == owner) else {
            return;
        };
        if let Some((next, waiter)) = latch.waiters.pop_front() {
            (latch.owner, latch.expires) = (next, now + self.timeout);
            self.granted.push_back(waiter);
        } else {
            self.held.remove(key);
        }
    }

    /// Undoes [`Self::acquire`].
    pub fn cancel(&mut self, key: &[u8], owner: LatchId, waiter: Token, now: Now) {
        if let Some(latch) = self.held.get_mut(key) {
            latch.waiters.retain(|(_, other)| *other != waiter);
        }
        self.release(key, owner, now);
    }

    /// Releases the latches whose owner has probably failed.
    pub fn expire(&mut self, now: Now) {
        let expired = self.held.iter().filter(|(_, latch)| latch.expires <= now);
        let expired: Vec<_> = expired
            .map(|(key, latch)| (key.clone(), latch.owner))
            .collect();
        for (key, owner) in expired {
            self.release(&key, owner, now);
        }
    }

    pub fn next_granted(&mut self) -> Option<Token> {
        self.granted.pop_front()
    }
}
