//! Queues of pending ReadIndex requests on the Raft leader and on a follower (Ongaro's thesis, section 6.4).

use std::collections::{BTreeMap, VecDeque};

use crate::planted::planted;
use crate::types::*;

/// The origin of a ReadIndex request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Reader {
    Local(CorrelationId),
    /// A follower and its request id.
    Remote(MemberId, CorrelationId),
}

/// Reads that share one round of heartbeats, which confirms leadership.
pub(crate) struct ReadRound {
    pub(crate) number: u64,
    /// The commit index when the round began.
    pub(crate) index: Index,
    pub(crate) readers: Vec<Reader>,
}

/// A leader's pending reads. One round is in flight at a time and later reads share the next, so batches grow with load.
#[derive(Default)]
pub(crate) struct LeaderReads {
    pub(crate) read_round: u64,
    pub(crate) arrived: Vec<Reader>,
    pub(crate) in_flight: VecDeque<ReadRound>,
}

impl LeaderReads {
    /// The latest round begun in this term; 0 before the first.
    pub(crate) fn read_round(&self) -> u64 {
        self.read_round
    }

    pub(crate) fn waiting(&self) -> usize {
        self.arrived.len()
            + self
                .in_flight
                .iter()
                .map(|read_round| read_round.readers.len())
                .sum::<usize>()
    }

    /// Queues a read for the next round. The round in flight only proves leadership from before the read arrived.
    pub(crate) fn add(&mut self, reader: Reader) {
        match self.in_flight.back_mut() {
            Some(read_round) if planted!(ReadJoinsOldRound) => read_round.readers.push(reader),
            _ => self.arrived.push(reader),
        }
    }

    pub(crate) fn begin(&mut self, index: Index) -> bool {
        if self.arrived.is_empty() || !self.in_flight.is_empty() {
            return false;
        }
        self.read_round += 1;
        let readers = std::mem::take(&mut self.arrived);
        self.in_flight.push_back(ReadRound {
            number: self.read_round,
            index,
            readers,
        });
        true
    }

    pub(crate) fn confirm(&mut self, number: u64) -> impl Iterator<Item = (Reader, Index)> {
        let confirmed = self
            .in_flight
            .iter()
            .take_while(|read_round| read_round.number <= number)
            .count();
        let rounds: Vec<ReadRound> = self.in_flight.drain(..confirmed).collect();
        rounds.into_iter().flat_map(|read_round| {
            read_round
                .readers
                .into_iter()
                .map(move |reader| (reader, read_round.index))
        })
    }
}

/// A batch of reads that a follower forwarded to the leader.
pub(crate) struct ForwardedBatch {
    pub(crate) correlation_ids: Vec<CorrelationId>,
    pub(crate) deadline: Now,
}

/// A follower's pending reads. All reads of one round share one ReadIndex request.
pub(crate) struct ForwardedReads {
    pub(crate) arrived: Vec<CorrelationId>,
    pub(crate) in_flight: BTreeMap<CorrelationId, ForwardedBatch>,
    /// The id of the next request. It never repeats an id from before a restart.
    pub(crate) next_request_id: CorrelationId,
}

impl ForwardedReads {
    pub(crate) fn new(first_request_id: CorrelationId) -> Self {
        Self {
            arrived: Vec::new(),
            in_flight: BTreeMap::new(),
            next_request_id: first_request_id,
        }
    }

    /// When the oldest request times out.
    pub(crate) fn deadline(&self) -> Option<Now> {
        self.in_flight.values().next().map(|batch| batch.deadline)
    }

    pub(crate) fn take_all(&mut self) -> Vec<CorrelationId> {
        let mut correlation_ids = std::mem::take(&mut self.arrived);
        correlation_ids.extend(
            std::mem::take(&mut self.in_flight)
                .into_values()
                .flat_map(|batch| batch.correlation_ids),
        );
        correlation_ids
    }

    pub(crate) fn take_late(&mut self, now: Now) -> Vec<CorrelationId> {
        let mut late = Vec::new();
        while let Some(first) = self
            .in_flight
            .first_entry()
            .filter(|first| first.get().deadline <= now)
        {
            late.extend(first.remove().correlation_ids);
        }
        late
    }
}
