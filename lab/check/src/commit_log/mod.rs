//! A log checker, modelled on Jepsen's Kafka workload. It takes client observations as they happen, in any order between clients,
//! and reports the first anomaly. Record values must be unique.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;

/// A partition and an offset in it.
pub type Spot = (i32, i64);

/// A violation of the log's guarantees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Anomaly {
    /// One offset was observed with two values.
    TwoValues(Spot, u64, u64),
    /// One value was observed at two offsets.
    Duplicated(u64, Spot, Spot),
    /// A producer's record is not after its previous one, which is at the given offset.
    Reordered(Spot, i64),
    /// A consumer skipped a record that had been observed here.
    Lost(Spot),
    /// A consumer got this record instead of the one at the given offset.
    NotContiguous(Spot, i64),
    /// The partition ends here, although records were acknowledged up to the given offset.
    Unseen(Spot, i64),
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TwoValues(spot, was, is) => {
                write!(f, "inconsistent offset: {spot:?} had value {was} and now has {is}")
            }
            Self::Duplicated(value, one, other) => {
                write!(f, "duplicate: value {value} is at {one:?} and at {other:?}")
            }
            Self::Reordered(spot, before) => {
                write!(f, "reordered: {spot:?} was written after offset {before}")
            }
            Self::Lost(spot) => write!(f, "lost write: {spot:?} was observed and later skipped"),
            Self::NotContiguous(spot, next) => {
                write!(f, "non-contiguous read: got {spot:?}, expected offset {next}")
            }
            Self::Unseen(spot, end) => write!(
                f,
                "lost write: the log ends at {spot:?}, but was acknowledged up to {end}"
            ),
        }
    }
}

impl std::error::Error for Anomaly {}

/// The observations of one topic.
#[derive(Debug, Default)]
pub struct Records {
    /// Whether consumers may skip superseded records.
    is_compacted: bool,
    values: BTreeMap<Spot, u64>,
    spots: BTreeMap<u64, Spot>,
    /// The last offset that was acknowledged, by partition and producer.
    acknowledged: BTreeMap<(i32, usize), i64>,
}

impl Records {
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
    pub fn acknowledged(&mut self, producer: usize, spot: Spot, value: u64) -> Result<(), Anomaly> {
        self.note(spot, value)?;
        match self.acknowledged.insert((spot.0, producer), spot.1) {
            Some(before) if before >= spot.1 => Err(Anomaly::Reordered(spot, before)),
            _ => Ok(()),
        }
    }

    /// Records a read by a consumer at position `next`.
    ///
    /// # Errors
    /// The record is not the next one, or the offset has another value.
    pub fn read(&mut self, next: i64, spot: Spot, value: u64) -> Result<(), Anomaly> {
        if spot.1 < next {
            return Err(Anomaly::NotContiguous(spot, next));
        }
        if spot.1 > next && !self.is_compacted {
            let known = self.values.range((spot.0, next)..spot).next();
            let gap = Anomaly::NotContiguous(spot, next);
            return Err(known.map_or(gap, |(known, _)| Anomaly::Lost(*known)));
        }
        self.note(spot, value)
    }

    /// Checks that a value that was written once has only one offset.
    ///
    /// # Errors
    /// The value was also read at another offset.
    pub fn once(&mut self, spot: Spot, value: u64) -> Result<(), Anomaly> {
        match *self.spots.entry(value).or_insert(spot) {
            known if known == spot => Ok(()),
            known => Err(Anomaly::Duplicated(value, known, spot)),
        }
    }

    /// Checks the end of a full read of a partition, made after all writes have stopped.
    ///
    /// # Errors
    /// Records beyond it were acknowledged.
    pub fn ends_at(&self, end: Spot) -> Result<(), Anomaly> {
        let of_all = self.acknowledged.range((end.0, 0)..=(end.0, usize::MAX));
        match of_all.map(|(_, last)| last + 1).max() {
            Some(acknowledged) if acknowledged > end.1 => Err(Anomaly::Unseen(end, acknowledged)),
            _ => Ok(()),
        }
    }

    /// All observed offsets and values of a partition, in order.
    pub fn of(&self, partition: i32) -> impl Iterator<Item = (i64, u64)> {
        let values = self.values.range((partition, 0)..=(partition, i64::MAX));
        values.map(|(spot, value)| (spot.1, *value))
    }

    fn note(&mut self, spot: Spot, value: u64) -> Result<(), Anomaly> {
        match *self.values.entry(spot).or_insert(value) {
            known if known == value => Ok(()),
            known => Err(Anomaly::TwoValues(spot, known, value)),
        }
    }
}
