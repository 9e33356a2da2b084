//! Hopping windows that share one pane per slide, so that a row is aggregated once.
//!
//! # Invariant
//! Every stored pane has a timer, at the last millisecond of the next window that contains it. A
//! new pane sets the timer of its first open window. A window that fires deletes its oldest pane,
//! which no later window contains, and sets the next window's timer if other panes remain. So every
//! pane is deleted in the end, and an idle key has neither panes nor timers.

use quorate_stream_sql::{Row, Time, Window};

use super::pane::{Pane, preview};
use crate::change::Change;
use crate::codec::with_ints;
use crate::keyed::KeyedOperator;
use crate::keyed::accumulator::Aggregates;
use crate::store::{Result, Space, Store};
use crate::windows::{Bounds, align, open_windows};

pub(super) struct HoppingWindows {
    pub time: Time,
    /// A multiple of `slide`.
    pub size: i64,
    pub slide: i64,
    pub offset: i64,
    pub aggregates: Aggregates,
}

impl KeyedOperator for HoppingWindows {
    fn process(&self, _: usize, key: &[u8], change: Change, store: &mut Store<'_>) -> Result {
        let Self {
            size,
            slide,
            offset,
            ..
        } = *self;
        let Some(time) = store.time_of(0, &change.row, self.time) else {
            return Ok(());
        };
        let Some(first) = open_windows(
            Window::Hop {
                size,
                slide,
                offset,
            },
            time,
            store.progress(),
        )
        .next() else {
            return store.reject_late(0, change.row);
        };
        let start = align(time, slide, offset);
        assert!(
            (first.start..first.end).contains(&start),
            "the window whose timer a pane sets contains that pane"
        );
        let id = with_ints(key, &[start]);
        let mut pane = Pane::open(&id, first, key, &self.aggregates, store)?;
        self.aggregates
            .apply(&mut pane.accumulator, &change, &id, store)?;
        pane.save(&id, store);
        Ok(())
    }

    fn fire(&self, time: i64, key: &[u8], store: &mut Store<'_>) -> Result {
        let bounds = Bounds {
            start: time + 1 - self.size,
            end: time + 1,
        };
        let mut window = Pane {
            bounds,
            accumulator: self.aggregates.empty(),
        };
        let oldest = with_ints(key, &[bounds.start]);
        let mut has_later_pane = false;
        store.for_each(
            Space::Panes,
            &oldest,
            &with_ints(key, &[time]),
            |store, id, stored| {
                let pane = Pane::decode(stored, &self.aggregates)?;
                self.aggregates
                    .merge(&mut window.accumulator, &pane.accumulator);
                if id == oldest {
                    store.delete(Space::Panes, id);
                } else {
                    has_later_pane = true;
                }
                Ok(())
            },
        )?;
        if has_later_pane {
            store.set_timer(time + self.slide, key);
        }
        window.emit(key, &self.aggregates, store)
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
