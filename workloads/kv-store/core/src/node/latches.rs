//! Advisory FIFO latches. They make read-modify-write cycles on one key take turns, and put
//! transactions in an order in which their intents cannot deadlock.
//!
//! They exist only in the leader's memory. Losing one is safe: the write that follows a read is
//! conditional on its version, and a transaction starts again.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use quorate_raft::Now;

use crate::api::LatchId;
use crate::context::{Context, Token};
use crate::range::{self, Descriptor, LatchMode, Outcome};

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

    pub fn owner(&self, key: &[u8]) -> Option<LatchId> {
        Some(self.held.get(key)?.owner)
    }

    /// Returns whether `owner` holds the latch. Otherwise `waiter` is queued.
    pub fn acquire(&mut self, key: &Bytes, owner: LatchId, waiter: Token, now: Now) -> bool {
        let latch = self.take_if_free(key, owner, now);
        if latch.owner != owner {
            latch.waiters.push_back((owner, waiter));
        }
        latch.owner == owner
    }

    fn take_if_free(&mut self, key: &Bytes, owner: LatchId, now: Now) -> &mut Latch {
        let free = Latch {
            owner,
            expires: now + self.timeout,
            waiters: VecDeque::new(),
        };
        self.held.entry(key.clone()).or_insert(free)
    }

    /// Serves a request that does not wait.
    pub fn apply(&mut self, request: &range::Latch, range: &Descriptor, now: Now) -> Outcome {
        let count = request.keys.partition_point(|key| *key < range.end);
        for key in &request.keys[..count] {
            if request.mode() == LatchMode::Release {
                self.release(key, request.owner, now);
            } else if self.take_if_free(key, request.owner, now).owner != request.owner {
                return Outcome::Locked(key.clone());
            }
        }
        Outcome::Count(count as u32)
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

    /// Releases the latches whose owner has probably failed, and those of ranges with another
    /// leader. That leader may grant them again, so they must be gone if the range comes back.
    pub fn expire(&mut self, ctx: &Context) {
        let now = ctx.now;
        let expired = self.held.iter().filter(|(key, latch)| {
            let leader = ctx.local_range(key).and_then(|(_, it)| it.leader);
            leader != Some(ctx.me) || (latch.expires <= now && !ctx.is_running(latch.owner))
        });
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
