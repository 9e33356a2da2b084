//! Work that pauses once its budget is spent, and the rows that wait behind it.
//!
//! Output is published only after a checkpoint, so a checkpoint must be able to interrupt a row
//! with many results. The position of that work is therefore state.
//!
//! # Invariants
//! - At most one row or timer of a key group is paused, and nothing else changes the key group's
//!   records until it has finished.
//! - A row in the backlog keeps the times at which it arrived, so waiting does not change its
//!   results.

use quorate_stream_sql::Value;

use super::{BACKLOG, CURSOR, PAGE, Result, Space, Store, missing_entry};
use crate::change::Change;
use crate::codec::{
    decode_change, decode_int, decode_slice, encode_change, encode_slice, with_ints,
};
use crate::timers::Cursor;

/// What an entry costs beyond its bytes, so that the budget also bounds the time.
const ENTRY_COST: usize = 256;
/// The entries of a scan whose sizes are not known yet.
const FIRST_PAGE: usize = 16;
const PAGE_BYTES: usize = 256 << 10;

/// An estimate of a row's size, in memory or encoded.
pub(crate) fn row_size(row: &[Value]) -> usize {
    let content = |value: &Value| match value {
        Value::String(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::List(values) => row_size(values),
        _ => 0,
    };
    size_of_val(row) + row.iter().map(content).sum::<usize>()
}

impl Store<'_> {
    pub(super) fn load_backlog(&mut self) -> Result {
        if let Some(stored) = self.get(Space::Meta, BACKLOG)? {
            let stored = &mut &stored[..];
            self.timers.backlog = decode_int(stored)?..decode_int(stored)?;
        }
        if let Some(stored) = self.get(Space::Meta, CURSOR)? {
            let stored = &mut &stored[..];
            self.timers.cursor = Some(Cursor {
                matches: decode_int(stored)?,
                copies: decode_int(stored)?,
                next: decode_slice(stored)?.to_vec(),
                outer: decode_slice(stored)?.to_vec(),
            });
        }
        Ok(())
    }

    /// Charges the budget for an entry of this size, and for the output since the last call.
    pub fn spend(&mut self, bytes: usize) {
        let emitted = self.output.changes.iter().skip(self.charged);
        let emitted: usize = emitted.map(|change| row_size(&change.row)).sum();
        self.charged = self.output.changes.len();
        *self.budget = self.budget.saturating_sub(ENTRY_COST + bytes + emitted);
    }

    pub fn is_spent(&self) -> bool {
        *self.budget == 0
    }

    /// Lets the next row visit one entry, even if the budget is spent.
    pub fn allow_one_entry(&mut self) {
        *self.budget = (*self.budget).max(1);
    }

    /// How many of `wanted` copies of a row fit the budget. At least one does.
    pub fn affordable_copies(&self, wanted: i64, row: &[Value], other: &[Value]) -> i64 {
        if wanted == 1 {
            return wanted;
        }
        let cost = ENTRY_COST + row_size(row) + row_size(other);
        wanted.min((*self.budget / cost) as i64 + 1)
    }

    /// Like [`Self::for_each`], but from `next` unless that is empty, and within the budget.
    /// `visit` returns false to get the same entry again. Returns whether the range is exhausted,
    /// which clears `next`.
    pub fn resume_each(
        &mut self,
        space: Space,
        (first, last): (&[u8], &[u8]),
        next: &mut Vec<u8>,
        mut visit: impl FnMut(&mut Self, &[u8], &[u8]) -> Result<bool>,
    ) -> Result<bool> {
        let mut limit = FIRST_PAGE;
        let mut page = self.scan(space, first.max(&next[..]), last, limit)?;
        loop {
            let mut bytes = 0;
            for (id, value) in &page {
                bytes += id.len() + value.len();
                let mut is_done = false;
                while !is_done {
                    if self.is_spent() {
                        next.clone_from(id);
                        return Ok(false);
                    }
                    is_done = visit(self, id, value)?;
                    self.spend(id.len() + value.len());
                }
            }
            let Some((id, _)) = page.get(limit - 1) else {
                next.clear();
                return Ok(true);
            };
            limit = (PAGE_BYTES * limit / bytes).clamp(1, PAGE);
            page = self.scan(space, &[id, &[0][..]].concat(), last, limit)?;
        }
    }

    /// Deletes and visits a range as one step of a timer, unless `cursor` is past that step. Returns
    /// false if the timer must pause. A timer numbers its steps in ascending order.
    pub fn drain(
        &mut self,
        space: Space,
        (first, last): (&[u8], &[u8]),
        (step, cursor): (i64, &mut Cursor),
        mut visit: impl FnMut(&mut Self, &[u8], &[u8]) -> Result,
    ) -> Result<bool> {
        if cursor.matches > step {
            return Ok(true);
        }
        cursor.matches = step;
        self.resume_each(
            space,
            (first, last),
            &mut cursor.next,
            |store, id, value| {
                store.delete(space, id);
                visit(store, id, value).map(|()| true)
            },
        )
    }

    /// Deletes the details of `owner` as a step of [`Self::drain`].
    pub fn drain_details(&mut self, owner: &[u8], step: (i64, &mut Cursor)) -> Result<bool> {
        self.drain(Space::Details, (owner, owner), step, |_, _, _| Ok(()))
    }

    /// Where the current row or timer continues.
    pub fn take_cursor(&mut self) -> Cursor {
        let Some(cursor) = self.timers.cursor.take() else {
            return Cursor::default();
        };
        self.delete(Space::Meta, CURSOR);
        cursor
    }

    pub fn is_paused(&self) -> bool {
        self.timers.cursor.is_some()
    }

    /// Makes the current timer fire again, before any other work of the key group.
    pub fn pause(&mut self, cursor: Cursor) {
        assert!(!self.is_paused());
        let mut stored = with_ints(&[], &[cursor.matches, cursor.copies]);
        encode_slice(&cursor.next, &mut stored);
        encode_slice(&cursor.outer, &mut stored);
        self.put(Space::Meta, CURSOR, &stored);
        self.timers.cursor = Some(cursor);
    }

    /// The same for the current row.
    pub fn pause_row(&mut self, input: usize, change: &Change, cursor: Cursor) -> Result {
        // Otherwise the row is the first of the backlog already.
        if !self.has_backlog() {
            self.push_backlog(input, change);
        }
        self.pause(cursor);
        Ok(())
    }

    pub fn has_backlog(&self) -> bool {
        self.timers.has_backlog()
    }

    pub fn push_backlog(&mut self, input: usize, change: &Change) {
        let mut stored = with_ints(&[], &[self.watermark, self.now, self.horizon, input as i64]);
        encode_change(change, &mut stored);
        let id = with_ints(&[], &[self.timers.backlog.end]);
        self.put(Space::Backlog, &id, &stored);
        self.timers.backlog.end += 1;
        self.save_backlog();
    }

    /// The first row of the backlog and its input. Sets the times back to those of its arrival.
    pub fn peek_backlog(&mut self) -> Result<Option<(usize, Change)>> {
        if !self.has_backlog() {
            return Ok(None);
        }
        let id = with_ints(&[], &[self.timers.backlog.start]);
        let stored = self.get(Space::Backlog, &id)?.ok_or_else(missing_entry)?;
        let stored = &mut &stored[..];
        self.watermark = decode_int(stored)?;
        self.now = decode_int(stored)?;
        self.horizon = decode_int(stored)?;
        Ok(Some((decode_int(stored)? as usize, decode_change(stored)?)))
    }

    pub fn pop_backlog(&mut self) {
        let number = self.timers.backlog.next().expect("a row was peeked");
        self.delete(Space::Backlog, &with_ints(&[], &[number]));
        self.save_backlog();
    }

    fn save_backlog(&mut self) {
        let numbers = self.timers.backlog.clone();
        if numbers.is_empty() {
            // Reusing the numbers keeps the deleted entries of an epoch few.
            self.timers.backlog = 0..0;
            self.delete(Space::Meta, BACKLOG);
        } else {
            let stored = with_ints(&[], &[numbers.start, numbers.end]);
            self.put(Space::Meta, BACKLOG, &stored);
        }
    }
}
