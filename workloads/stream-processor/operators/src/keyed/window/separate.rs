//! Windows with one pane each: tumbling and attached ones, and hopping ones that cannot share panes.

use quorate_stream_sql::{Row, Time, Windowing};

use super::pane::Pane;
use super::{attached_window, window_id};
use crate::change::Change;
use crate::keyed::KeyedOperator;
use crate::keyed::accumulator::Aggregates;
use crate::store::{Result, Space, Store};
use crate::windows::{Bounds, open_windows};

pub(super) struct SeparateWindows {
    pub windowing: Windowing,
    pub aggregates: Aggregates,
}

impl SeparateWindows {
    fn add(&self, key: &[u8], bounds: Bounds, change: &Change, store: &mut Store<'_>) -> Result {
        let id = window_id(key, bounds);
        let mut pane = Pane::open(&id, bounds, &id, &self.aggregates, store)?;
        self.aggregates
            .apply(&mut pane.accumulator, change, &id, store)?;
        pane.save(&id, store);
        Ok(())
    }
}

impl KeyedOperator for SeparateWindows {
    fn process(&self, _: usize, key: &[u8], change: Change, store: &mut Store<'_>) -> Result {
        match self.windowing {
            Windowing::Attached(columns) => attached_window(0, &change.row, columns, store)
                .map_or(Ok(()), |bounds| self.add(key, bounds, &change, store)),
            Windowing::Assign(time, window) => {
                let Some(time) = store.time_of(0, &change.row, time) else {
                    return Ok(());
                };
                let mut open = open_windows(window, time, store.progress()).peekable();
                // A row between two windows, whose slide exceeds their size, is not late.
                if open.peek().is_none() && open_windows(window, time, i64::MIN).next().is_some() {
                    return store.reject_late(0, change.row);
                }
                open.try_for_each(|bounds| self.add(key, bounds, &change, store))
            }
        }
    }

    fn fire(&self, _: i64, id: &[u8], store: &mut Store<'_>) -> Result {
        let mut cursor = store.take_cursor();
        if !self.aggregates.drain_details(id, (0, &mut cursor), store)? {
            store.pause(cursor);
            return Ok(());
        }
        let pane = Pane::decode(&store.take(Space::Panes, id)?, &self.aggregates)?;
        pane.emit(id, &self.aggregates, store)
    }

    fn emits_at_timers(&self) -> bool {
        true
    }

    fn lookup(&self, key: &[u8], limit: usize, store: &mut Store<'_>) -> Result<Vec<Row>> {
        let mut rows = Vec::new();
        for (_, stored) in store.scan(Space::Panes, key, key, limit)? {
            let pane = Pane::decode(&stored, &self.aggregates)?;
            rows.extend(pane.result(key, &self.aggregates)?.into_row());
        }
        Ok(rows)
    }

    fn uses_processing_time(&self) -> bool {
        matches!(self.windowing, Windowing::Assign(Time::Processing, _))
    }

    fn has_details(&self) -> bool {
        false
    }
}
