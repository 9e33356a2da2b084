//! The regular join: a symmetric hash join that keeps both inputs until their TTL.
//!
//! Each distinct row is a record whose ID is the key and the row. It holds the number of copies, and
//! for an outer input the number of matches.

use quorate_stream_sql::{Row, Widths};

use super::matcher::{LEFT, Matcher, RIGHT};
use crate::change::{Change, ChangeKind};
use crate::codec::{decode_int, decode_row, encode_int, row_bytes, with_ints};
use crate::keyed::KeyedOperator;
use crate::store::{Cursor, Result, Space, Store};

pub(super) struct RegularJoin {
    pub matcher: Matcher,
    pub earlier_widths: Vec<Widths>,
}

impl RegularJoin {
    /// Joins a change with the other input's rows, and counts the matches. Returns false to pause.
    fn probe(
        &self,
        input: usize,
        key: &[u8],
        change: &Change,
        cursor: &mut Cursor,
        store: &mut Store<'_>,
    ) -> Result<bool> {
        let (matcher, other) = (&self.matcher, 1 - input);
        let space = Space::records(other);
        store.resume_each(
            space,
            (key, key),
            &mut cursor.next,
            |store, id, mut stored| {
                let joined = std::mem::take(&mut cursor.copies);
                let written = decode_int(&mut stored)?;
                if store.is_expired(other, written) {
                    return Ok(true);
                }
                let (copies, before) = decode_counts(stored)?;
                let row = decode_row(&mut &id[key.len()..])?;
                let start = store.output.changes.len();
                let step = store.affordable_copies(copies - joined, &change.row, &row);
                if !matcher.join(input, change, &row, step, store) {
                    return Ok(true);
                }
                cursor.matches += step;
                let after = (before + change.kind.weight()).max(0);
                if matcher.is_outer(other) && (before > 0) != (after > 0) {
                    for _ in 0..step {
                        matcher.emit_single(other, ChangeKind::Delete, &row, before > 0, store);
                        matcher.emit_single(other, ChangeKind::Insert, &row, after > 0, store);
                    }
                    // Retractions go first, or an upsert sink would delete the row's replacement.
                    store.output.changes[start..].sort_by_key(|change| change.kind.weight());
                }
                if joined + step < copies {
                    cursor.copies = joined + step;
                    return Ok(false);
                }
                if matcher.is_outer(other) {
                    store.put(space, id, &with_ints(&[], &[written, copies, after]));
                }
                Ok(true)
            },
        )
    }
}

impl KeyedOperator for RegularJoin {
    fn process(
        &self,
        input: usize,
        key: &[u8],
        mut change: Change,
        store: &mut Store<'_>,
    ) -> Result {
        let mut cursor = store.take_cursor();
        if !self.matcher.has_null_key(input, &change.row) {
            let mut id = [key, &row_bytes(&change.row)].concat();
            let mut stored = store.record(input, &id)?;
            // A row from before an edit is stored, and was joined, without the added columns.
            for widths in self.earlier_widths.iter().rev() {
                if stored.is_none() && change.kind.is_retraction() {
                    change.row.truncate(widths.inputs[input]);
                    id = [key, &row_bytes(&change.row)].concat();
                    stored = store.record(input, &id)?;
                }
            }
            let (copies, _) = stored.map_or(Ok((0, 0)), |stored| decode_counts(&stored))?;
            let copies = copies + change.kind.weight();
            if copies < 0 {
                return Ok(());
            }
            if !self.probe(input, key, &change, &mut cursor, store)? {
                return store.pause_row(input, &change, cursor);
            }
            if copies == 0 {
                store.delete(Space::records(input), &id);
            } else {
                store.put_record(input, &id, |out| {
                    encode_int(copies, out);
                    encode_int(cursor.matches, out);
                });
            }
        }
        self.matcher
            .emit_single(input, change.kind, &change.row, cursor.matches > 0, store);
        Ok(())
    }

    fn lookup(&self, key: &[u8], limit: usize, store: &mut Store<'_>) -> Result<Vec<Row>> {
        let mut rows = Vec::new();
        for input in [LEFT, RIGHT] {
            for (id, stored) in store.scan(Space::records(input), key, key, limit)? {
                let mut stored = &stored[..];
                decode_int(&mut stored)?;
                let copies = (decode_counts(stored)?.0 as usize).min(limit - rows.len());
                let row = self.matcher.pad(input, &decode_row(&mut &id[key.len()..])?);
                rows.extend(std::iter::repeat_n(row, copies));
            }
        }
        Ok(rows)
    }

    fn has_details(&self) -> bool {
        false
    }

    fn emits_at_timers(&self) -> bool {
        false
    }

    fn uses_processing_time(&self) -> bool {
        false
    }
}

fn decode_counts(mut stored: &[u8]) -> Result<(i64, i64)> {
    Ok((decode_int(&mut stored)?, decode_int(&mut stored)?))
}
