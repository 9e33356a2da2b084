//! Checks what `read_committed` consumers see of transactions: no aborted read, torn transaction, lost write or duplicate.
//! Record values must be unique.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A violation of the transactions' guarantees, with the value that shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionAnomaly {
    /// The value was read, although its producer had not asked to commit it.
    AbortedRead(u64),
    /// The value is missing, although another of its transaction is there.
    Torn(u64),
    /// The value is missing, although its commit was acknowledged or observed.
    LostWrite(u64),
    /// The value is there twice.
    Duplicate(u64),
}

impl fmt::Display for TransactionAnomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AbortedRead(value) => {
                write!(f, "aborted read: {value} was read but not committed")
            }
            Self::Torn(value) => write!(f, "torn transaction: it is visible without {value}"),
            Self::LostWrite(value) => write!(f, "lost write: {value} was committed and is missing"),
            Self::Duplicate(value) => write!(f, "duplicate: {value} is committed twice"),
        }
    }
}

impl std::error::Error for TransactionAnomaly {}

/// The transactions whose commit was requested. All others must stay invisible.
#[derive(Debug, Default)]
pub struct TransactionChecker {
    /// The transaction of each value.
    transactions: BTreeMap<u64, u64>,
    committed: BTreeSet<u64>,
}

impl TransactionChecker {
    /// Records that a producer is about to ask for a commit. From now on either outcome is valid.
    pub fn committing(&mut self, transaction: u64, values: impl IntoIterator<Item = u64>) {
        self.transactions
            .extend(values.into_iter().map(|value| (value, transaction)));
    }

    /// Records that a commit was acknowledged.
    pub fn committed(&mut self, transaction: u64) {
        self.committed.insert(transaction);
    }

    /// Records a read, and returns the value's transaction.
    ///
    /// # Errors
    /// It is an aborted read.
    pub fn read(&mut self, value: u64) -> Result<u64, TransactionAnomaly> {
        let transaction = *self
            .transactions
            .get(&value)
            .ok_or(TransactionAnomaly::AbortedRead(value))?;
        self.committed(transaction);
        Ok(transaction)
    }

    /// Checks a full read of all partitions, made after every transaction has ended. Returns the visible transactions.
    ///
    /// # Errors
    /// The first anomaly.
    pub fn check_all(
        &mut self,
        values: impl IntoIterator<Item = u64>,
    ) -> Result<BTreeSet<u64>, TransactionAnomaly> {
        let (mut seen, mut visible) = (BTreeSet::new(), BTreeSet::new());
        for value in values {
            visible.insert(self.read(value)?);
            if !seen.insert(value) {
                return Err(TransactionAnomaly::Duplicate(value));
            }
        }
        let mut all = self.transactions.iter();
        match all.find(|(value, transaction)| {
            self.committed.contains(transaction) && !seen.contains(value)
        }) {
            Some((value, transaction)) if visible.contains(transaction) => {
                Err(TransactionAnomaly::Torn(*value))
            }
            Some((value, _)) => Err(TransactionAnomaly::LostWrite(*value)),
            None => Ok(visible),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::TransactionAnomaly::*;
    use super::*;

    #[test]
    fn every_anomaly_is_detected() {
        for (read, anomaly) in [
            (&[10, 11][..], None),
            (&[10, 11, 20, 21], None),
            (&[10, 11, 30], Some(AbortedRead(30))),
            (&[10, 11, 20], Some(Torn(21))),
            (&[], Some(LostWrite(10))),
            (&[10, 11, 10], Some(Duplicate(10))),
        ] {
            let mut checker = TransactionChecker::default();
            checker.committing(1, [10, 11]);
            checker.committed(1);
            checker.committing(2, [20, 21]);
            assert_eq!(checker.check_all(read.iter().copied()).err(), anomaly);
        }
    }
}
