//! The window join. When a window closes, each of a key's left rows is joined with its right rows.

use quorate_stream_sql::{Row, WindowColumns};

use super::matcher::{BufferedRow, LEFT, Matcher};
use crate::change::Change;
use crate::codec::with_ints;
use crate::keyed::KeyedOperator;
use crate::keyed::window::{attached_window, window_id};
use crate::store::{Cursor, Result, Space, Store};

pub(super) struct WindowJoin {
    pub matcher: Matcher,
    pub columns: [WindowColumns; 2],
}

impl KeyedOperator for WindowJoin {
    fn process(&self, input: usize, key: &[u8], change: Change, store: &mut Store<'_>) -> Result {
        let Some(bounds) = attached_window(input, &change.row, self.columns[input], store) else {
            return Ok(());
        };
        let row = BufferedRow::new(input, change);
        if self.matcher.has_null_key(input, &row.change.row) {
            return row.finish(&self.matcher, store);
        }
        let window = window_id(key, bounds);
        // Right rows sort first.
        row.save(
            &with_ints(&window, &[i64::from(input == LEFT), store.next_sequence()]),
            store,
        );
        store.set_timer(bounds.last(), &window);
        Ok(())
    }

    fn fire(&self, _: i64, window: &[u8], store: &mut Store<'_>) -> Result {
        let [right, left] = [0, 1].map(|side| with_ints(window, &[side]));
        let mut cursor = store.take_cursor();
        let Cursor {
            outer,
            next,
            matches,
            ..
        } = &mut cursor;
        let mut is_done =
            store.resume_each(Space::Buffer, (&left, &left), outer, |store, id, stored| {
                let mut row = BufferedRow::decode(stored)?;
                if !self
                    .matcher
                    .probe_buffer(&row, (&right, &right), next, matches, store)?
                {
                    return Ok(false);
                }
                row.matched = std::mem::take(matches) > 0;
                store.delete(Space::Buffer, id);
                row.finish(&self.matcher, store).map(|()| true)
            })?;
        if is_done {
            // After another pause, no scan passes the deleted left rows again.
            *outer = with_ints(window, &[2]);
            is_done = store.resume_each(
                Space::Buffer,
                (&right, &right),
                next,
                |store, id, stored| {
                    store.delete(Space::Buffer, id);
                    BufferedRow::decode(stored)?
                        .finish(&self.matcher, store)
                        .map(|()| true)
                },
            )?;
        }
        if !is_done {
            store.pause(cursor);
        }
        Ok(())
    }

    fn emits_at_timers(&self) -> bool {
        true
    }

    fn lookup(&self, key: &[u8], limit: usize, store: &mut Store<'_>) -> Result<Vec<Row>> {
        self.matcher.buffered_rows(key, limit, store)
    }

    fn has_details(&self) -> bool {
        false
    }

    fn uses_processing_time(&self) -> bool {
        false
    }
}
