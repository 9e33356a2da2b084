//! The memory for replies that wait to be sent, over all connections of a listener.
//!
//! A reply's size is known only after its command has run, so a charge never waits. Instead the
//! code that runs commands stops while the budget is exhausted.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use tokio::sync::Notify;

const MAX_BYTES: usize = 16 << 20;
/// A reply of this size is not charged. Every connection has a buffer for it.
const FREE_BYTES: usize = 4096;

/// The budget. Clones share it.
#[derive(Clone, Default)]
pub struct ReplyBudget(Arc<Inner>);

#[derive(Default)]
struct Inner {
    used: AtomicUsize,
    freed: Notify,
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
