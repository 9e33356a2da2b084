//! The window join. When a window closes, a key's right rows are held in memory and its left rows
//! are streamed past them.

use quorate_stream_sql::{Row, WindowColumns};

use super::matcher::{BufferedRow, LEFT, Matcher, RIGHT};
use crate::change::Change;
use crate::codec::with_ints;
use crate::keyed::KeyedOperator;
use crate::keyed::window::{attached_window, window_id};
use crate::store::{Result, Space, Store};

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
        let mut right_rows = Vec::new();
        store.for_each(Space::Buffer, window, window, |store, id, stored| {
            store.delete(Space::Buffer, id);
            let mut row = BufferedRow::decode(stored)?;
            if row.input == RIGHT {
                right_rows.push(row);
                return Ok(());
            }
            for right in &mut right_rows {
                if self
                    .matcher
                    .join(LEFT, &row.change, &right.change.row, 1, store)
                {
                    (row.matched, right.matched) = (true, true);
                }
            }
            row.finish(&self.matcher, store)
        })?;
        right_rows
            .iter()
            .try_for_each(|row| row.finish(&self.matcher, store))
    }

    fn lookup(&self, key: &[u8], limit: usize, store: &mut Store<'_>) -> Result<Vec<Row>> {
        self.matcher.buffered_rows(key, limit, store)
    }
}
