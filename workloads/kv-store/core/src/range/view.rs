//! Read access to a range's stored rows.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use quorate_multi_raft_core::{GroupId, machine_prefix};
use quorate_store::Read;

use super::layout::{CONTENTS, Result, STATE, Space, decode};
use super::request::{Merge, Op, Request};
use super::state::{Intent, RangeState, Record, Row, TransactionId, TransactionRecord};
use crate::changelog;

/// One range in a point-in-time view of the state store.
pub struct RangeView<'a> {
    /// The range's descriptor and counters.
    pub state: RangeState,
    store: &'a dyn Read,
    prefix: [u8; 9],
}

impl<'a> RangeView<'a> {
    /// `None` if the store has no state of this range.
    pub fn open(store: &'a dyn Read, group: GroupId) -> Result<Option<Self>> {
        let prefix = machine_prefix(group);
        let state = store
            .get(&[&prefix, STATE].concat())?
            .map(decode)
            .transpose()?;
        Ok(state.map(|state| Self {
            state,
            store,
            prefix,
        }))
    }

    /// A key's committed record, regardless of intents and TTLs.
    pub fn record(&self, key: &[u8]) -> Result<Option<Record>> {
        self.get(&Space::Data.key(key))
    }

    /// Visits the committed records from `start` to `end` (exclusive) until `visit` returns false.
    pub fn records(
        &self,
        start: &[u8],
        end: &[u8],
        reverse: bool,
        visit: &mut dyn FnMut(&[u8], Record) -> bool,
    ) -> Result<()> {
        self.scan(
            &Space::Data.key(start),
            &Space::Data.key(end),
            reverse,
            visit,
        )
    }

    /// The intent on a key.
    pub fn intent(&self, key: &[u8]) -> Result<Option<Intent>> {
        if self.state.intents == 0 {
            return Ok(None);
        }
        self.get(&Space::Intent.key(key))
    }

    /// Whether a transaction has locked the key.
    pub fn is_locked(&self, key: &[u8]) -> Result<bool> {
        Ok(self.intent(key)?.is_some())
    }

    /// The key that divides the range's bytes in half. `None` if it cannot be divided.
    ///
    /// A range can outgrow the split size while it waits for its turn. The key then leaves only about
    /// `max_bytes` above it, because a split holds those rows in memory while other commands wait.
    pub fn split_key(&self, max_bytes: u64) -> Result<Option<Bytes>> {
        if self.state.bytes / 2 > max_bytes
            && let Some(key) = self.key_before_end(max_bytes)?
        {
            return Ok(Some(key));
        }
        let (mut below, mut key) = (0, Vec::new());
        self.rows(
            &Space::Data.start(),
            &Space::Data.end(),
            false,
            &mut |row, value| {
                if below > 0 && !changelog::is_in_tail(&row[1..]) {
                    row[1..].clone_into(&mut key);
                }
                let is_lower_half = below < self.state.bytes / 2;
                below += (row.len() - 1 + value.len()) as u64;
                is_lower_half || key.is_empty()
            },
        )?;
        Ok((!key.is_empty()).then(|| key.into()))
    }

    /// The highest boundary with at least `bytes` above it, if a record lies below it.
    fn key_before_end(&self, bytes: u64) -> Result<Option<Bytes>> {
        let (mut above, mut key) = (0, None);
        let data = Space::Data;
        self.rows(&data.start(), &data.end(), true, &mut |row, value| {
            above += (row.len() - 1 + value.len()) as u64;
            if (bytes..self.state.bytes).contains(&above) && !changelog::is_in_tail(&row[1..]) {
                key = Some(Bytes::copy_from_slice(&row[1..]));
            }
            key.is_none()
        })?;
        Ok(key)
    }

    /// The next step of a frozen range's merge: [`Op::Seal`], then [`Op::Merge`].
    pub fn merge_request(&self) -> Result<Option<Request>> {
        let state = self.state.clone();
        if !state.is_sealed {
            return Ok(state.is_frozen.then(|| Op::Seal(state.descriptor).into()));
        }
        let mut rows = Vec::new();
        self.rows(CONTENTS.0, CONTENTS.1, false, &mut |key, value| {
            rows.push(Row {
                key: Bytes::copy_from_slice(key),
                value: Bytes::copy_from_slice(value),
            });
            true
        })?;
        Ok(Some(Op::Merge(Box::new(Merge { state, rows })).into()))
    }

    /// The transactions with a record here, and the others with only the keys that they have
    /// locked here.
    pub(crate) fn transactions(&self) -> Result<BTreeMap<TransactionId, TransactionRecord>> {
        let mut found = BTreeMap::<_, TransactionRecord>::new();
        self.scan(
            &Space::Intent.start(),
            &Space::Intent.end(),
            false,
            &mut |key, intent: Intent| {
                found
                    .entry(intent.transaction)
                    .or_default()
                    .keys
                    .push(Bytes::copy_from_slice(key));
                true
            },
        )?;
        self.scan(
            &Space::Transaction.start(),
            &Space::Transaction.end(),
            false,
            &mut |_, record: TransactionRecord| {
                found.insert(record.id.clone(), record);
                true
            },
        )?;
        Ok(found)
    }

    pub(super) fn get<M: Message + Default>(&self, row: &[u8]) -> Result<Option<M>> {
        self.store
            .get(&[&self.prefix, row].concat())?
            .map(decode)
            .transpose()
    }

    /// Visits decoded rows. Their keys come without the space.
    pub(super) fn scan<M: Message + Default>(
        &self,
        start: &[u8],
        end: &[u8],
        reverse: bool,
        visit: &mut dyn FnMut(&[u8], M) -> bool,
    ) -> Result<()> {
        let mut result = Ok(true);
        self.rows(start, end, reverse, &mut |row, value| {
            result = decode(Bytes::copy_from_slice(value)).map(|message| visit(&row[1..], message));
            matches!(result, Ok(true))
        })?;
        result.map(drop)
    }

    pub(super) fn rows(
        &self,
        start: &[u8],
        end: &[u8],
        reverse: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<()> {
        if start >= end {
            return Ok(());
        }
        let [start, end] = [start, end].map(|row| [&self.prefix, row].concat());
        let mut visit = |row: &[u8], value: &[u8]| visit(&row[self.prefix.len()..], value);
        if reverse {
            self.store.scan_reverse(&start, &end, &mut visit)
        } else {
            self.store.scan(&start, &end, &mut visit)
        }
    }
}
