//! The topic that a run creates, and how its clients write to it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The client that produces and fetches records.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Producer {
    /// Ours, with `acks=all`. It repeats a failed send with the same sequence number.
    Idempotent,
    /// Ours, with `acks=1`.
    LeaderOnly,
    /// rskafka, with `acks=all`. It has no idempotence and cannot use port-forwards.
    Rskafka,
}

pub(crate) struct Topic {
    pub name: String,
    pub partitions: i32,
    pub producer: Producer,
    /// The timeout of each request.
    pub timeout: Duration,
    pub last_record: AtomicU64,
}

impl Topic {
    /// A number that no other record has.
    pub fn next_record(&self) -> u64 {
        self.last_record.fetch_add(1, Ordering::Relaxed) + 1
    }
}

/// A damaged record becomes a number that was never sent, which the checker reports.
pub(super) fn parse_record(value: Option<&[u8]>) -> u64 {
    value
        .and_then(|bytes| str::from_utf8(bytes).ok()?.parse().ok())
        .unwrap_or(u64::MAX)
}
