//! Cumulative windows. A row goes to the pane of its first open window. When that closes, the pane
//! is added to the key's running total, whose ID is the key itself.

use quorate_stream_sql::{Row, Time, Window};

use super::pane::{Contents, Pane, buffer, preview};
use crate::change::Change;
use crate::codec::with_ints;
use crate::keyed::KeyedOperator;
use crate::keyed::accumulator::Aggregates;
use crate::store::{Cursor, Result, Space, Store};
use crate::windows::open_windows;

pub(super) struct CumulativeWindows {
    pub time: Time,
    pub window: Window,
    pub aggregates: Aggregates,
}

impl CumulativeWindows {
    /// Emits the window that ends at `time`. Returns false if that must pause.
    fn close(
        &self,
        time: i64,
        key: &[u8],
        cursor: &mut Cursor,
        store: &mut Store<'_>,
    ) -> Result<bool> {
        let aggregates = &self.aggregates;
        let mut windows = open_windows(self.window, time, i64::MIN);
        let bounds = windows.next().expect("cumulative windows have no gaps");
        let mut total = Pane::load(key, aggregates, store)?;
        // After the watermark was lowered, the key may hold the total of a period in the future.
        let future = total.take_if(|it| it.bounds.start != bounds.start);
        if future.is_some() && !aggregates.drain_details(key, (0, cursor), store)? {
            return Ok(false);
        }
        let mut total = total.unwrap_or_else(|| Pane {
            bounds,
            accumulator: aggregates.empty(),
        });
        let id = with_ints(key, &[time]);
        if let Some(pane) = Pane::load(&id, aggregates, store)? {
            let contents = Contents {
                key,
                panes: [time; 2],
                times: [time; 2],
            };
            if !contents.drain_into(&mut total.accumulator, key, aggregates, (1, cursor), store)? {
                total.save(key, store);
                return Ok(false);
            }
            aggregates.merge(&mut total.accumulator, &pane.accumulator);
            store.delete(Space::Panes, &id);
        }
        let next = windows.next();
        if next.is_none() && !aggregates.drain_details(key, (1 + Contents::STEPS, cursor), store)? {
            total.save(key, store);
            return Ok(false);
        }
        total.emit(key, aggregates, store)?;
        if let Some(next) = next {
            total.bounds = next;
            total.save(key, store);
            store.set_timer(next.last(), key);
        } else {
            store.delete(Space::Panes, key);
        }
        Ok(true)
    }
}

impl KeyedOperator for CumulativeWindows {
    fn process(&self, _: usize, key: &[u8], change: Change, store: &mut Store<'_>) -> Result {
        let Some(time) = store.time_of(0, &change.row, self.time) else {
            return Ok(());
        };
        let Some(first) = open_windows(self.window, time, store.progress()).next() else {
            return store.reject_late(0, change.row);
        };
        let id = with_ints(key, &[first.last()]);
        let mut pane = Pane::open(&id, first, key, &self.aggregates, store)?;
        if self.aggregates.fits_panes() {
            self.aggregates
                .apply_to_pane(&mut pane.accumulator, &change, &id, store)?;
        } else {
            buffer(key, first.last(), &change, store);
        }
        pane.save(&id, store);
        Ok(())
    }

    fn fire(&self, time: i64, key: &[u8], store: &mut Store<'_>) -> Result {
        let mut cursor = store.take_cursor();
        if !self.close(time, key, &mut cursor, store)? {
            store.pause(cursor);
        }
        Ok(())
    }

    fn emits_at_timers(&self) -> bool {
        true
    }

    fn lookup(&self, key: &[u8], limit: usize, store: &mut Store<'_>) -> Result<Vec<Row>> {
        preview(self, key, limit, store)
    }

    fn uses_processing_time(&self) -> bool {
        self.time == Time::Processing
    }

    fn has_details(&self) -> bool {
        false
    }
}
