//! Request IDs for exactly-once writes.

use std::collections::BTreeSet;

/// Identifies a write across its retries.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct RequestId {
    /// A random number that a member draws at each start.
    #[prost(fixed64, tag = "1")]
    pub origin: u64,
    /// Numbers the origin's requests, from 1.
    #[prost(uint64, tag = "2")]
    pub sequence: u64,
    /// The origin waits for no request below this one, so ranges may forget their results.
    #[prost(uint64, tag = "3")]
    pub first_incomplete: u64,
}

/// Allocates a member's request IDs.
#[derive(Debug)]
pub struct RequestIds {
    origin: u64,
    last: u64,
    incomplete: BTreeSet<u64>,
}

impl RequestIds {
    /// `origin` must differ between members, and between restarts of a member.
    pub fn new(origin: u64) -> Self {
        Self {
            origin,
            last: 0,
            incomplete: BTreeSet::new(),
        }
    }

    /// The ID of a new request.
    pub fn begin(&mut self) -> RequestId {
        self.last += 1;
        self.incomplete.insert(self.last);
        RequestId {
            origin: self.origin,
            sequence: self.last,
            first_incomplete: *self.incomplete.first().expect("one was inserted"),
        }
    }

    /// Records that the request has a result, or will not be retried.
    pub fn finish(&mut self, id: RequestId) {
        self.incomplete.remove(&id.sequence);
    }
}
