//! A key as Redis commands see it, with shortcuts for the most frequent commands.

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::collections::Collections;
use super::counters::checked_sum;
use super::entry::{Entry, Kind};
use super::transaction::{Environment, Transaction};
use super::validate::{names, validate};
use super::{Delta, KeyHash, Replica, ReplicaError, value};
use crate::api::{Error, MAX_VALUE_BYTES, Outcome, Step};
use crate::causal::{Dot, Partition};

/// One key. A shortcut has the effect of the command's steps, or returns `None` and has none.
pub trait KeyAccess {
    /// Runs steps. After an error other than a failed precondition, the command must fail.
    fn steps(&mut self, steps: &[Step]) -> Result<Vec<Outcome>, ReplicaError>;
    /// The operations that have no [`Step`].
    fn collections(&mut self) -> &mut dyn Collections;
    /// The shortcut of `SET` without options.
    fn try_set(&mut self, value: &[u8]) -> Option<()>;
    /// The shortcut of `INCRBY`.
    fn try_increment(&mut self, by: i64) -> Option<i128>;
}

impl<S: Read> KeyAccess for Transaction<'_, S> {
    fn steps(&mut self, steps: &[Step]) -> Result<Vec<Outcome>, ReplicaError> {
        validate(&[], steps, self.environment.now_ms)?;
        self.run(steps)
    }

    fn collections(&mut self) -> &mut dyn Collections {
        self
    }

    fn try_set(&mut self, value: &[u8]) -> Option<()> {
        (self.has_only(Kind::LWW) && value.len() <= MAX_VALUE_BYTES).then(|| {
            let (time, value) = (self.timestamp(None), Bytes::copy_from_slice(value));
            let entry = Entry {
                time,
                value,
                ..self.own_entry(Kind::LWW)
            };
            self.edit_head().replace(entry);
        })
    }

    fn try_increment(&mut self, by: i64) -> Option<i128> {
        let new = checked_sum(value::counter(&self.head().row, Kind::PN_COUNTER), by).ok()?;
        self.has_only(Kind::PN_COUNTER).then(|| {
            let own = self.own_entry(Kind::PN_COUNTER);
            self.edit_head()
                .increment(own, |total| total.saturating_add(by.into()));
            new
        })
    }
}

impl<S: Read> Transaction<'_, S> {
    fn has_only(&self, kind: Kind) -> bool {
        self.head()
            .row
            .entries
            .iter()
            .all(|entry| entry.id.kind == kind)
    }
}

impl<S: Read> Replica<S> {
    /// Runs `body` as a transaction on a key, and returns its deltas.
    pub(crate) fn access<E: From<StateError> + From<Error>>(
        &mut self,
        key: &[u8],
        hash: KeyHash,
        is_stable: &dyn Fn(Partition, Dot) -> bool,
        now_ms: u64,
        body: impl FnOnce(&mut dyn KeyAccess) -> Result<(), E>,
    ) -> Result<Vec<Delta>, E> {
        names([key])?;
        let environment = Environment {
            session: None,
            is_stable,
            now_ms,
        };
        Ok(self
            .transact_hashed(key, hash, environment, |transaction| body(transaction))?
            .1)
    }

    /// The shortcut of `GET`, without a transaction. `None` unless the key is absent or a plain string.
    pub(crate) fn try_get(
        &self,
        key: &[u8],
        hash: KeyHash,
        now_ms: u64,
    ) -> Result<Option<Option<Bytes>>, ReplicaError> {
        names([key])?;
        let head_key = self.config.layout.head_key(key, hash, self.moved());
        let row = self.table.get(head_key)?.row;
        let is_string = !row.has_masks()
            && row
                .all_live()
                .all(|it| matches!(it.id.kind, Kind::LWW | Kind::Expiry));
        let winner = value::winner(&row, Kind::LWW).filter(|_| !row.is_expired(now_ms));
        Ok(is_string.then(|| winner.map(|it| it.value.clone())))
    }

    /// A number that changes when the key does.
    pub(crate) fn watch(&mut self, key: &[u8]) -> u64 {
        self.watched.version(crate::ring::hash(key))
    }
}
