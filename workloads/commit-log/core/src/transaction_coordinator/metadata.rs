//! The state machine of one transactional id.
//!
//! ```text
//! Empty, CompleteCommit, CompleteAbort --(a partition is added)--> Ongoing
//! Ongoing --(EndTxn)--> PrepareCommit or PrepareAbort --(all markers are committed)--> CompleteCommit or CompleteAbort
//! Ongoing --(timeout, or InitProducerId)--> PrepareAbort
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quorate_kafka::{DecodeError, ErrorCode, Reader, Value, Version, Writer};

use crate::Millis;
use crate::planted::planted;

/// The state of a transaction, by Kafka's names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    #[default]
    Empty,
    Ongoing,
    PrepareCommit,
    PrepareAbort,
    CompleteCommit,
    CompleteAbort,
}

impl State {
    pub const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
    ];

    /// Whether it is decided and markers are outstanding.
    pub fn is_completing(self) -> bool {
        matches!(self, Self::PrepareCommit | Self::PrepareAbort)
    }

    /// Whether the decision, if there is one, was to commit.
    pub fn commits(self) -> Option<bool> {
        match self {
            Self::Empty | Self::Ongoing => None,
            Self::PrepareCommit | Self::CompleteCommit => Some(true),
            Self::PrepareAbort | Self::CompleteAbort => Some(false),
        }
    }
}

impl Value for State {
    fn read(reader: &mut Reader, version: Version) -> Result<Self, DecodeError> {
        Self::ALL
            .get(i8::read(reader, version)? as usize)
            .copied()
            .ok_or(DecodeError::UnknownType)
    }

    fn write(&self, writer: &mut Writer, version: Version) {
        (*self as i8).write(writer, version);
    }
}

quorate_kafka::message! {
    /// A producer id and epoch. The default stands for none.
    #[derive(Copy)]
    struct ProducerEpoch {
        /// The producer id.
        id: i64 = -1,
        /// The epoch.
        epoch: i16 = -1,
    }

    /// The value of a record in the transaction topic. Its key is the transactional id.
    struct TransactionMetadata {
        /// The schema version.
        version: i16,
        /// The identity that may write.
        current: ProducerEpoch,
        /// The identity before the last bump, if its holder may retry that request or recover.
        previous: ProducerEpoch,
        /// The identity in the last transaction's markers.
        marker: ProducerEpoch,
        /// `transaction.timeout.ms`.
        timeout_ms: i32,
        /// The state.
        state: State,
        /// When the last transaction began, or -1.
        started_at: i64 = -1,
        /// The partitions, by topic.
        partitions: BTreeMap<String, BTreeSet<i32>>,
    }
}

/// Unused producer ids.
pub type ProducerIds = Range<i64>;

impl TransactionMetadata {
    /// InitProducerId. `caller` is none for a new instance, which fences all others. If this aborts a transaction, the caller
    /// must retry.
    pub fn init(
        &mut self,
        caller: ProducerEpoch,
        timeout_ms: i32,
        ids: &mut ProducerIds,
    ) -> Result<(), ErrorCode> {
        let is_named = caller.id >= 0 && self.current.id >= 0;
        if is_named && ![self.current, self.previous].contains(&caller) {
            return Err(ErrorCode::PRODUCER_FENCED);
        }
        match self.state {
            State::PrepareCommit | State::PrepareAbort => {
                return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
            }
            State::Empty if is_named && caller == self.previous => return Ok(()),
            State::Ongoing => self.abort(ids)?,
            _ => {
                self.bump(ids)?;
                (self.state, self.timeout_ms, self.started_at) = (State::Empty, timeout_ms, -1);
            }
        }
        self.previous = caller;
        if self.state.is_completing() {
            Err(ErrorCode::CONCURRENT_TRANSACTIONS)
        } else {
            Ok(())
        }
    }

    /// Adds partitions, which begins a transaction if none is ongoing.
    pub fn add(
        &mut self,
        caller: ProducerEpoch,
        partitions: &[(&str, i32)],
        now: Millis,
    ) -> Result<(), ErrorCode> {
        self.check(caller)?;
        if self.state.is_completing() {
            return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
        }
        if self.state != State::Ongoing {
            (self.state, self.started_at, self.previous) =
                (State::Ongoing, now, ProducerEpoch::default());
        }
        for (topic, index) in partitions {
            self.partitions
                .entry((*topic).to_owned())
                .or_default()
                .insert(*index);
        }
        Ok(())
    }

    /// Checks that partitions belong to the ongoing transaction.
    pub fn verify(
        &self,
        caller: ProducerEpoch,
        partitions: &[(&str, i32)],
    ) -> Result<(), ErrorCode> {
        self.check(caller)?;
        let is_added = |(topic, index): &(&str, i32)| {
            self.partitions
                .get(*topic)
                .is_some_and(|added| added.contains(index))
        };
        let is_valid = self.state == State::Ongoing && partitions.iter().all(is_added);
        is_valid.then_some(()).ok_or(ErrorCode::INVALID_TXN_STATE)
    }

    /// EndTxn. With `bumps`, each transaction has its own epoch, so a late request cannot affect the next one (KIP-890).
    pub fn end(
        &mut self,
        caller: ProducerEpoch,
        commits: bool,
        bumps: bool,
        ids: &mut ProducerIds,
    ) -> Result<(), ErrorCode> {
        let bumps = if planted!(EndTxnKeepsEpoch) {
            false
        } else {
            bumps
        };
        let retried_by = if bumps { self.previous } else { self.current };
        if caller.id >= 0 && caller == retried_by && self.state.commits() == Some(commits) {
            return Ok(());
        }
        self.check(caller)?;
        if bumps && self.state.is_completing() {
            return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
        }
        // A client that aborts cannot know whether a batch of it has begun the transaction.
        if self.state != State::Ongoing && (commits || !bumps) {
            return Err(ErrorCode::INVALID_TXN_STATE);
        }
        match bumps {
            true => self.bump(ids)?,
            false => self.marker = self.current,
        }
        self.state = if commits {
            State::PrepareCommit
        } else {
            State::PrepareAbort
        };
        Ok(())
    }

    /// Aborts the ongoing transaction and fences its epoch.
    pub fn abort(&mut self, ids: &mut ProducerIds) -> Result<(), ErrorCode> {
        self.bump(ids)?;
        self.state = State::PrepareAbort;
        Ok(())
    }

    /// Records that all markers are committed.
    pub fn complete(&mut self) {
        self.partitions.clear();
        self.state = if self.state == State::PrepareCommit {
            State::CompleteCommit
        } else {
            State::CompleteAbort
        };
    }

    fn check(&self, caller: ProducerEpoch) -> Result<(), ErrorCode> {
        if caller.id < 0 || ![self.current.id, self.marker.id].contains(&caller.id) {
            return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING);
        }
        (caller == self.current)
            .then_some(())
            .ok_or(ErrorCode::PRODUCER_FENCED)
    }

    /// Moves to the next epoch. The last one is reserved for markers, and the producer continues with a new id.
    fn bump(&mut self, ids: &mut ProducerIds) -> Result<(), ErrorCode> {
        let bumped = ProducerEpoch {
            epoch: self.current.epoch + 1,
            ..self.current
        };
        let next = match bumped.id < 0 || bumped.epoch == i16::MAX {
            true => ProducerEpoch {
                id: ids.next().ok_or(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)?,
                epoch: 0,
            },
            false => bumped,
        };
        (self.previous, self.marker, self.current) = (self.current, bumped, next);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exhausted_epoch_moves_to_a_new_producer_id() {
        let old = ProducerEpoch {
            id: 1,
            epoch: i16::MAX - 1,
        };
        let mut metadata = TransactionMetadata {
            current: old,
            ..Default::default()
        };
        metadata.add(old, &[("t", 0)], 0).unwrap();
        assert_eq!(
            metadata.end(old, true, true, &mut (0..0)),
            Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
        );
        let mut ids = 7..9;
        for _retry in 0..2 {
            metadata.end(old, true, true, &mut ids).unwrap();
            assert_eq!((metadata.marker.id, metadata.marker.epoch), (1, i16::MAX));
            assert_eq!((metadata.current.id, metadata.current.epoch), (7, 0));
        }
        metadata.complete();
        assert_eq!(metadata.add(old, &[], 0), Err(ErrorCode::PRODUCER_FENCED));
    }
}
