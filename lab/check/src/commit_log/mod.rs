//! What must be true of a log, whoever looks, after Jepsen's workload for Kafka. It is told what clients see as they see it, in any order
//! between clients, and answers with the first thing that cannot be. No two records may have the same value.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;

/// A partition and an offset in it.
pub type Spot = (i32, i64);

/// What cannot be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Anomaly {
    /// An offset had one value, and then another.
    TwoValues(Spot, u64, u64),
    /// A value is in two places.
    Duplicated(u64, Spot, Spot),
    /// A producer's record is here, and the one that it wrote before is at this offset.
    Reordered(Spot, i64),
    /// A reader passed over a record that somebody had seen here.
    Lost(Spot),
    /// A reader was given this record in the place of the one at that offset.
    NotContiguous(Spot, i64),
    /// The partition ends here, and all below that offset was acknowledged.
    Unseen(Spot, i64),
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TwoValues(spot, was, is) => {
                write!(f, "one value: {spot:?} was {was}, and is {is}")
            }
            Self::Duplicated(value, one, other) => {
                write!(f, "once: {value} is at {one:?} and at {other:?}")
            }
            Self::Reordered(spot, before) => {
                write!(f, "order: {spot:?} was written after offset {before}")
            }
            Self::Lost(spot) => write!(f, "nothing lost: {spot:?} was there, and is passed over"),
            Self::NotContiguous(spot, next) => {
                write!(f, "contiguity: {spot:?} follows, and not offset {next}")
            }
            Self::Unseen(spot, end) => write!(
                f,
                "nothing lost: it ends at {spot:?}, and {end} was acknowledged"
            ),
        }
    }
}

impl std::error::Error for Anomaly {}

/// What was seen of a topic.
#[derive(Debug, Default)]
pub struct Records {
    /// Whether readers may miss what was superseded.
    is_compacted: bool,
    values: BTreeMap<Spot, u64>,
    spots: BTreeMap<u64, Spot>,
    /// The last offset that was acknowledged, by partition and producer.
    acknowledged: BTreeMap<(i32, usize), i64>,
}

impl Records {
    /// Those of a topic of which only the latest value of each key is kept, or all.
    #[must_use]
    pub fn new(is_compacted: bool) -> Self {
        Self {
            is_compacted,
            ..Self::default()
        }
    }

    /// A producer hears where a record is; of its records in the order in which it wrote them.
    ///
    /// # Errors
    /// It cannot be there.
    pub fn acknowledged(&mut self, producer: usize, spot: Spot, value: u64) -> Result<(), Anomaly> {
        self.note(spot, value)?;
        match self.acknowledged.insert((spot.0, producer), spot.1) {
            Some(before) if before >= spot.1 => Err(Anomaly::Reordered(spot, before)),
            _ => Ok(()),
        }
    }

    /// A reader that has come to the offset `next` is given a record.
    ///
    /// # Errors
    /// It is not the one that follows.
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

    /// A value is read that was written once.
    ///
    /// # Errors
    /// It is elsewhere, too.
    pub fn once(&mut self, spot: Spot, value: u64) -> Result<(), Anomaly> {
        match *self.spots.entry(value).or_insert(spot) {
            known if known == spot => Ok(()),
            known => Err(Anomaly::Duplicated(value, known, spot)),
        }
    }

    /// When nobody writes any more, a partition was read from its beginning up to here, and there is no more.
    ///
    /// # Errors
    /// More was acknowledged.
    pub fn ends_at(&self, end: Spot) -> Result<(), Anomaly> {
        let of_all = self.acknowledged.range((end.0, 0)..=(end.0, usize::MAX));
        match of_all.map(|(_, last)| last + 1).max() {
            Some(acknowledged) if acknowledged > end.1 => Err(Anomaly::Unseen(end, acknowledged)),
            _ => Ok(()),
        }
    }

    /// All that was seen of a partition: offsets and values, in their order.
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
