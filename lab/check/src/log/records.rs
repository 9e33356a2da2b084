//! Checks that a topic loses, duplicates and reorders no records. It takes client observations as
//! they happen, in any order between clients. Record values must be unique.

use std::collections::BTreeMap;
use std::fmt;

/// A partition and an offset in it.
pub type RecordPosition = (i32, i64);

/// A violation of the log's guarantees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Anomaly {
    /// One offset was observed with two values.
    InconsistentOffset(RecordPosition, u64, u64),
    /// One value was observed at two offsets.
    Duplicated(u64, RecordPosition, RecordPosition),
    /// A producer's record is not after its previous one, which is at the given offset.
    Reordered(RecordPosition, i64),
    /// A consumer skipped a record that had been observed here.
    Lost(RecordPosition),
    /// A consumer got this record instead of the one at the given offset.
    NotContiguous(RecordPosition, i64),
    /// The partition ends here, although records were acknowledged up to the given offset.
    MissingTail(RecordPosition, i64),
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InconsistentOffset(position, was, is) => {
                write!(
                    f,
                    "inconsistent offset: {position:?} had value {was} and now has {is}"
                )
            }
            Self::Duplicated(value, one, other) => {
                write!(f, "duplicate: value {value} is at {one:?} and at {other:?}")
            }
            Self::Reordered(position, before) => {
                write!(
                    f,
                    "reordered: {position:?} was written after offset {before}"
                )
            }
            Self::Lost(position) => {
                write!(f, "lost write: {position:?} was observed and later skipped")
            }
            Self::NotContiguous(position, next) => {
                write!(
                    f,
                    "non-contiguous read: got {position:?}, expected offset {next}"
                )
            }
            Self::MissingTail(position, end) => write!(
                f,
                "lost write: the log ends at {position:?}, but was acknowledged up to {end}"
            ),
        }
    }
}

impl std::error::Error for Anomaly {}

/// The observations of one topic.
#[derive(Debug, Default)]
pub struct LogChecker {
    /// Whether consumers may skip superseded records.
    is_compacted: bool,
    values: BTreeMap<RecordPosition, u64>,
    positions: BTreeMap<u64, RecordPosition>,
    /// The last offset that was acknowledged, by partition and producer.
    acknowledged: BTreeMap<(i32, usize), i64>,
}

impl LogChecker {
    /// Creates a checker for a compacted or an ordinary topic.
    #[must_use]
    pub fn new(is_compacted: bool) -> Self {
        Self {
            is_compacted,
            ..Self::default()
        }
    }

    /// Records an acknowledgement. Call it in the order in which the producer wrote its records.
    ///
    /// # Errors
    /// The offset has another value, or is out of order.
    pub fn acknowledged(
        &mut self,
        producer: usize,
        position: RecordPosition,
        value: u64,
    ) -> Result<(), Anomaly> {
        self.observe(position, value)?;
        match self.acknowledged.insert((position.0, producer), position.1) {
            Some(before) if before >= position.1 => Err(Anomaly::Reordered(position, before)),
            _ => Ok(()),
        }
    }

    /// Records a read by a consumer at position `next`.
    ///
    /// # Errors
    /// The record is not the next one, or the offset has another value.
    pub fn read(&mut self, next: i64, position: RecordPosition, value: u64) -> Result<(), Anomaly> {
        if position.1 < next {
            return Err(Anomaly::NotContiguous(position, next));
        }
        if position.1 > next && !self.is_compacted {
            let known = self.values.range((position.0, next)..position).next();
            let gap = Anomaly::NotContiguous(position, next);
            return Err(known.map_or(gap, |(known, _)| Anomaly::Lost(*known)));
        }
        self.observe(position, value)
    }

    /// Checks that a value that was written once has only one offset.
    ///
    /// # Errors
    /// The value was also read at another offset.
    pub fn check_unique(&mut self, position: RecordPosition, value: u64) -> Result<(), Anomaly> {
        match *self.positions.entry(value).or_insert(position) {
            known if known == position => Ok(()),
            known => Err(Anomaly::Duplicated(value, known, position)),
        }
    }

    /// Checks the end of a full read of a partition, made after all writes have stopped.
    ///
    /// # Errors
    /// Records beyond it were acknowledged.
    pub fn check_end(&self, end: RecordPosition) -> Result<(), Anomaly> {
        let partition_offsets = self.acknowledged.range((end.0, 0)..=(end.0, usize::MAX));
        match partition_offsets.map(|(_, last)| last + 1).max() {
            Some(acknowledged) if acknowledged > end.1 => {
                Err(Anomaly::MissingTail(end, acknowledged))
            }
            _ => Ok(()),
        }
    }

    /// All observed offsets and values of a partition, in order.
    pub fn observed(&self, partition: i32) -> impl Iterator<Item = (i64, u64)> {
        let values = self.values.range((partition, 0)..=(partition, i64::MAX));
        values.map(|(position, value)| (position.1, *value))
    }

    fn observe(&mut self, position: RecordPosition, value: u64) -> Result<(), Anomaly> {
        match *self.values.entry(position).or_insert(value) {
            known if known == value => Ok(()),
            known => Err(Anomaly::InconsistentOffset(position, known, value)),
        }
    }
}
