//! Batches linearizable reads into ReadIndex rounds, and tracks the staleness bound for stale reads.
//!
//! One ReadIndex request is in flight at a time. Later reads wait for the next one, because a read may only join a round
//! that begins after it arrived (thesis, section 6.4).

use std::collections::VecDeque;

use quorate_raft::{CorrelationId, Index, Now};

use crate::planted::planted;
use crate::step_context::Shared;

/// Limit on confirmed rounds that wait for their index to be applied. Dropping one without readers only loosens the bound.
const MAX_CONFIRMED: usize = 64;

#[derive(Clone, Copy, Debug)]
struct Reader {
    correlation_id: CorrelationId,
    deadline: Now,
}

#[derive(Debug)]
struct Batch {
    request_id: u64,
    /// When the ReadIndex request was sent.
    sent: Now,
    readers: Vec<Reader>,
}

#[derive(Debug)]
struct Confirmed {
    index: Index,
    sent: Now,
    readers: Vec<Reader>,
}

/// The reads of a group.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    arrived: Vec<Reader>,
    /// Start a round even without readers, so that stale reads get a recent bound.
    wanted: bool,
    in_flight: Option<Batch>,
    confirmed: VecDeque<Confirmed>,
    /// Send time of the latest ReadIndex request whose index is applied locally.
    fresh: Option<Now>,
}

impl Reads {
    /// Queues a linearizable read.
    pub(crate) fn enqueue(&mut self, shared: &Shared, now: Now, correlation_id: CorrelationId) {
        self.arrived.push(Reader {
            correlation_id,
            deadline: now + shared.config.request_timeout,
        });
    }

    /// Returns the staleness bound, and requests a new round if it is older than a heartbeat interval.
    pub(crate) fn stale(&mut self, shared: &Shared, now: Now) -> Option<Now> {
        self.wanted |= self
            .fresh
            .is_none_or(|sent| sent + shared.config.heartbeat_interval <= now);
        self.fresh
    }

    /// Begins a round if one is needed and none is in flight. Returns its request id.
    pub(crate) fn begin(&mut self, shared: &mut Shared, now: Now) -> Option<u64> {
        if self.in_flight.is_some() || (self.arrived.is_empty() && !self.wanted) {
            return None;
        }
        self.wanted = false;
        let request_id = shared.next_request_id();
        self.in_flight = Some(Batch {
            request_id,
            sent: now,
            readers: std::mem::take(&mut self.arrived),
        });
        Some(request_id)
    }

    /// The core has confirmed the round: its reads are linearizable once `index` is applied.
    pub(crate) fn confirm(&mut self, request_id: u64, index: Index, now: Now) {
        let Some(batch) = self
            .in_flight
            .take_if(|batch| batch.request_id == request_id)
        else {
            return;
        };
        let sent = if planted!(StalenessCountsFromResponse) {
            now
        } else {
            batch.sent
        };
        let Batch { readers, .. } = batch;
        // A round without readers only bounds stale reads. While apply lags, earlier rounds do that well enough.
        if !readers.is_empty() || self.confirmed.len() < MAX_CONFIRMED {
            self.confirmed.push_back(Confirmed {
                index,
                sent,
                readers,
            });
        }
    }

    /// Handles a refused round and returns its readers; `None` if the id is not that of the round in flight.
    pub(crate) fn refuse(&mut self, request_id: u64) -> Option<Vec<CorrelationId>> {
        let batch = self
            .in_flight
            .take_if(|batch| batch.request_id == request_id)?;
        Some(
            batch
                .readers
                .into_iter()
                .map(|reader| reader.correlation_id)
                .collect(),
        )
    }

    /// Returns the reads that may be served now that the state is applied up to `applied`.
    pub(crate) fn release(&mut self, applied: Index) -> Vec<CorrelationId> {
        let mut ready = Vec::new();
        let fresh = &mut self.fresh;
        self.confirmed.retain(|confirmed| {
            if confirmed.index > applied {
                return true;
            }
            *fresh = (*fresh).max(Some(confirmed.sent));
            ready.extend(confirmed.readers.iter().map(|reader| reader.correlation_id));
            false
        });
        ready
    }

    /// Removes and returns the reads that timed out.
    pub(crate) fn expire(&mut self, now: Now) -> Vec<CorrelationId> {
        if self.deadline().is_none_or(|deadline| deadline > now) {
            return Vec::new();
        }
        let mut late = Vec::new();
        for readers in self.lists() {
            readers.retain(|reader| {
                let waits = reader.deadline > now;
                if !waits {
                    late.push(reader.correlation_id);
                }
                waits
            });
        }
        late
    }

    /// Removes and returns all reads.
    pub(crate) fn abandon(&mut self) -> Vec<CorrelationId> {
        self.lists()
            .flat_map(std::mem::take)
            .map(|reader| reader.correlation_id)
            .collect()
    }

    pub(crate) fn deadline(&self) -> Option<Now> {
        let confirmed = self.confirmed.iter().map(|confirmed| &confirmed.readers);
        let lists = confirmed
            .chain(self.in_flight.iter().map(|batch| &batch.readers))
            .chain([&self.arrived]);
        // Each list is in order of arrival.
        lists
            .filter_map(|readers| readers.first())
            .map(|reader| reader.deadline)
            .min()
    }

    fn lists(&mut self) -> impl Iterator<Item = &mut Vec<Reader>> {
        let confirmed = self
            .confirmed
            .iter_mut()
            .map(|confirmed| &mut confirmed.readers);
        let in_flight = self.in_flight.iter_mut().map(|batch| &mut batch.readers);
        confirmed.chain(in_flight).chain([&mut self.arrived])
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorate_raft::{MemberAddress, MemberId};

    use super::*;
    use crate::config::Config;

    fn ms(ms: u64) -> Now {
        Duration::from_millis(ms)
    }

    fn shared() -> Shared {
        Shared::new(Config::new(MemberAddress::default(), 1), MemberId(1))
    }

    #[test]
    fn a_read_joins_only_a_round_begun_after_it_arrived() {
        let (mut reads, mut shared) = (Reads::default(), shared());
        assert_eq!(reads.begin(&mut shared, ms(0)), None);
        reads.enqueue(&shared, ms(1), 1);
        let first = reads.begin(&mut shared, ms(1)).unwrap();
        reads.enqueue(&shared, ms(2), 2);
        assert_eq!(reads.begin(&mut shared, ms(2)), None, "one is under way");
        reads.confirm(first, 10, ms(3));
        assert!(reads.release(9).is_empty());
        assert_eq!(reads.release(10), [1]);
        let second = reads.begin(&mut shared, ms(4)).unwrap();
        assert_eq!(reads.refuse(first), None);
        assert_eq!(reads.refuse(second), Some(vec![2]));
    }

    #[test]
    fn staleness_counts_from_request_not_response() {
        let (mut reads, mut shared) = (Reads::default(), shared());
        assert_eq!(reads.stale(&shared, ms(1)), None);
        let request_id = reads.begin(&mut shared, ms(2)).unwrap();
        reads.confirm(request_id, 10, ms(50));
        assert_eq!(reads.stale(&shared, ms(60)), None, "not applied yet");
        assert!(reads.release(10).is_empty());
        assert_eq!(reads.stale(&shared, ms(60)), Some(ms(2)));
        let wanted = reads.begin(&mut shared, ms(60)).unwrap();
        assert_eq!(reads.refuse(wanted), Some(vec![]));
        assert_eq!(reads.stale(&shared, ms(101)), Some(ms(2)));
        assert_eq!(
            reads.begin(&mut shared, ms(61)),
            None,
            "the last one is recent"
        );
    }

    #[test]
    fn reads_time_out_in_every_queue() {
        let (mut reads, mut shared) = (Reads::default(), shared());
        reads.enqueue(&shared, ms(0), 1);
        let first = reads.begin(&mut shared, ms(0)).unwrap();
        reads.confirm(first, 10, ms(1));
        reads.enqueue(&shared, ms(1), 2);
        reads.begin(&mut shared, ms(1));
        reads.enqueue(&shared, ms(2), 3);
        assert_eq!(reads.deadline(), Some(ms(5000)));
        assert!(reads.expire(ms(4999)).is_empty());
        assert_eq!(reads.expire(ms(5001)), [1, 2]);
        assert_eq!(reads.abandon(), [3]);
        assert_eq!(reads.deadline(), None);
    }
}
