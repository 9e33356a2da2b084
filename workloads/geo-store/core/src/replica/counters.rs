//! Increments of G-counters and PN-counters, with their idempotency keys.

use bytes::Bytes;
use quorate_store::Read;

use super::ReplicaError;
use super::entry::{Entry, Kind};
use super::transaction::Transaction;
use super::tree::Target;
use super::value::{self, wrong_type};
use crate::api::{DataType, Error};

/// A counter's value after an increment, which must not take it further outside 64 bits.
pub fn checked_sum(old: i128, by: i64) -> Result<i128, Error> {
    let new = old.saturating_add(by.into());
    if (by > 0 && new > i64::MAX.into()) || (by < 0 && new < i64::MIN.into()) {
        return Err(Error::Overflow);
    }
    Ok(new)
}

impl<S: Read> Transaction<'_, S> {
    /// Adds to a counter, and returns its new value.
    pub fn increment(
        &mut self,
        mut target: Target,
        wanted: Option<DataType>,
        by: i64,
        idempotency_key: Option<&Bytes>,
    ) -> Result<i128, ReplicaError> {
        let kind = self.counter_kind(&mut target, wanted)?;
        if kind == Kind::G_COUNTER && by < 0 {
            return Err(Error::Invalid("a g-counter cannot be decremented".to_owned()).into());
        }
        let old = value::counter(&target.record.row, kind);
        let now_ms = self.environment.now_ms;
        if let Some(name) = idempotency_key {
            let mut record = self
                .reader()
                .child(&target.record, Kind::IdempotencyMarker, name)?;
            if record
                .row
                .live(Kind::IdempotencyKey)
                .any(|entry| entry.time > now_ms)
            {
                return Ok(old);
            }
            let time = now_ms.saturating_add(self.config.idempotency_window_ms);
            record.row.replace(Entry {
                time,
                ..self.own_entry(Kind::IdempotencyKey)
            });
            self.write(&mut record)?;
            self.renew_marker(&mut target.record, Kind::IdempotencyMarker);
        }
        let new = checked_sum(old, by)?;
        target.record.row.increment(self.own_entry(kind), |total| {
            total.saturating_add(by.into())
        });
        self.write_target(&mut target)?;
        Ok(new)
    }

    fn counter_kind(
        &mut self,
        target: &mut Target,
        wanted: Option<DataType>,
    ) -> Result<Kind, ReplicaError> {
        let default = wanted.unwrap_or(DataType::PnCounter);
        match self.existing_type(target, default)? {
            None => Ok(Kind::Value(default)),
            Some(DataType::LwwRegister) if default == DataType::PnCounter => {
                value::base(&target.record.row).ok_or(Error::NotAnInteger)?;
                Ok(Kind::PN_COUNTER)
            }
            Some(found) => match wanted {
                Some(wanted) if wanted != found => Err(wrong_type(found, wanted).into()),
                _ if !Kind::Value(found).is_counter() => Err(wrong_type(found, "a counter").into()),
                _ => Ok(Kind::Value(found)),
            },
        }
    }
}
