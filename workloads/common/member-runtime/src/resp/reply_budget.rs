//! The memory for replies that wait to be sent, over all connections of a listener.
//!
//! A reply's size is known only after its command has run, so a charge never waits. Instead the
//! code that runs commands stops while the budget is exhausted. That also stops small commands, so
//! it is the last resort: a connection whose previous reply was large first reserves as much again
//! from half of the budget. Slow readers of large replies thus wait only for each other.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

const MAX_BYTES: usize = 16 << 20;
/// A reply of this size is not charged. Every connection has a buffer for it.
pub(super) const FREE_BYTES: usize = 4096;
const MAX_RESERVED_BYTES: usize = MAX_BYTES / 2;
/// After a reply up to this size, a connection reserves nothing.
const UNRESERVED_BYTES: usize = 64 << 10;

/// The budget. Clones share it.
#[derive(Clone, Default)]
pub struct ReplyBudget(Arc<Inner>);

struct Inner {
    used: AtomicUsize,
    freed: Notify,
    reserved: Arc<Semaphore>,
}

impl Default for Inner {
    fn default() -> Self {
        Self {
            used: AtomicUsize::new(0),
            freed: Notify::new(),
            reserved: Arc::new(Semaphore::new(MAX_RESERVED_BYTES)),
        }
    }
}

/// A part of the budget, which is returned on drop.
#[derive(Default)]
pub struct ReplyCharge(Option<(ReplyBudget, usize)>);

impl ReplyBudget {
    /// Counts a reply until the result is dropped.
    pub fn charge(&self, bytes: usize) -> ReplyCharge {
        ReplyCharge((bytes > FREE_BYTES).then(|| {
            self.0.used.fetch_add(bytes, SeqCst);
            (self.clone(), bytes)
        }))
    }

    /// Whether room is left beside `uncharged_bytes` of replies that will be charged.
    pub fn has_room(&self, uncharged_bytes: usize) -> bool {
        self.0.used.load(SeqCst) + uncharged_bytes < MAX_BYTES
    }

    /// Returns when an exhausted budget has had room again. Only one task may wait.
    pub async fn freed(&self) {
        self.0.freed.notified().await;
    }

    /// Waits until a connection may run commands whose replies will probably have this size.
    pub(super) async fn reserve(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        if bytes <= UNRESERVED_BYTES {
            return None;
        }
        let reserved = Arc::clone(&self.0.reserved);
        let permit = reserved.acquire_many_owned(bytes.min(MAX_RESERVED_BYTES) as u32);
        Some(permit.await.expect("the budget is never closed"))
    }

    /// Whether other connections may be waiting for the budget. The first waiter of a semaphore
    /// takes all permits that are left.
    pub(super) fn is_contended(&self) -> bool {
        !self.has_room(0) || self.0.reserved.available_permits() == 0
    }
}

impl Drop for ReplyCharge {
    fn drop(&mut self) {
        if let Some((ReplyBudget(inner), bytes)) = &self.0 {
            let before = inner.used.fetch_sub(*bytes, SeqCst);
            if before >= MAX_BYTES && before - bytes < MAX_BYTES {
                inner.freed.notify_one();
            }
        }
    }
}
