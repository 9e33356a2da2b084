//! Numbers a broker process's requests to its peers.
//!
//! A response is addressed to a broker id and names its request only by number. It can arrive after
//! the broker has restarted, so each process counts from a random base. If all counted from 0, a
//! new process would take the response to its predecessor's request for that to its own.

use crate::planted::planted;

/// The request numbers that one process has used. They are positive.
#[derive(Debug)]
pub struct RequestNumbers {
    base: i64,
    last: i64,
}

impl RequestNumbers {
    /// `session` is the random, positive id of the process.
    pub fn new(session: i64) -> Self {
        // The upper half of the range leaves room to count.
        let mut base = session / 2;
        if planted!(RequestNumbersRestart) {
            base = 0;
        }
        Self { base, last: base }
    }

    pub fn allocate(&mut self) -> i64 {
        self.last += 1;
        self.last
    }

    /// Whether this process has used the number.
    pub fn contains(&self, number: i64) -> bool {
        self.base < number && number <= self.last
    }
}
