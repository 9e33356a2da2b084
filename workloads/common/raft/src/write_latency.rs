//! The latency of this member's log writes. Elections and leadership transfers wait for writes in
//! sequence, so with fixed timeouts a group on slow disks would abort and repeat them forever.

use crate::types::{Now, WriteId};

/// This member's write, a write that the peer has in flight, and the peer's next one.
const WRITES_IN_SEQUENCE: u32 = 3;
/// In election timeouts. One stalled write must not delay the next election for long.
const MAX_ALLOWANCE: u32 = 5;

/// Times one write at a time.
#[derive(Default)]
pub(crate) struct WriteLatency {
    timed: Option<(WriteId, Now)>,
    latest: Now,
}

impl WriteLatency {
    pub(crate) fn submitted(&mut self, id: WriteId, now: Now) {
        self.timed.get_or_insert((id, now));
    }

    pub(crate) fn written(&mut self, id: WriteId, now: Now) {
        if let Some((_, since)) = self.timed.take_if(|(timed, _)| *timed <= id) {
            self.latest = now.saturating_sub(since);
        }
    }

    /// The time to add to the timeout of an election or a transfer.
    pub(crate) fn allowance(&self, election_timeout: Now) -> Now {
        (self.latest * WRITES_IN_SEQUENCE).min(election_timeout * MAX_ALLOWANCE)
    }
}
