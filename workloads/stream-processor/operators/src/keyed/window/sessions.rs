//! Session windows.
//!
//! Time is divided into panes as long as the gap, so the rows of a pane are in one session and a
//! row needs no scan. A gap after its last row, a pane is merged into the next one if they touch.
//! Otherwise it is a complete session. Distinct values stay with the pane of their row's time until
//! then.

use quorate_stream_sql::{Row, Time};

use super::pane::{Contents, Pane, buffer, preview};
use super::window_id;
use crate::change::Change;
use crate::codec::{decode_change, with_ints};
use crate::keyed::KeyedOperator;
use crate::keyed::accumulator::{Aggregates, NO_AGGREGATES};
use crate::store::{Result, Space, Store, missing_entry};
use crate::windows::Bounds;

pub(in crate::keyed) struct Sessions {
    pub time: Time,
    pub gap: i64,
    /// If absent, a session emits its rows.
    pub aggregates: Option<Aggregates>,
}

impl Sessions {
    fn pane_aggregates(&self) -> &Aggregates {
        self.aggregates.as_ref().unwrap_or(&NO_AGGREGATES)
    }

    fn pane_id(&self, key: &[u8], time: i64) -> Vec<u8> {
        with_ints(key, &[time.div_euclid(self.gap)])
    }

    fn emit(&self, key: &[u8], id: &[u8], mut session: Pane, store: &mut Store<'_>) -> Result {
        let bounds = session.bounds;
        let (first, last) = (bounds.start, bounds.end - self.gap);
        let mut cursor = store.take_cursor();
        let Some(aggregates) = &self.aggregates else {
            let [from, to] = [first, last].map(|time| with_ints(key, &[time]));
            let visit = |store: &mut Store<'_>, id: &[u8], mut stored: &[u8]| {
                store.delete(Space::Buffer, id);
                let change = decode_change(&mut stored)?;
                store.output.emit(change.kind, bounds.append_to(change.row));
                Ok(true)
            };
            if !store.resume_each(Space::Buffer, (&from, &to), &mut cursor.next, visit)? {
                session.save(id, store);
                store.pause(cursor);
            }
            return Ok(());
        };
        let owner = window_id(key, bounds);
        let contents = Contents {
            key,
            panes: [first, last].map(|time| time.div_euclid(self.gap)),
            times: [first, last],
        };
        let accumulator = &mut session.accumulator;
        if contents.drain_into(accumulator, &owner, aggregates, (0, &mut cursor), store)?
            && aggregates.drain_details(&owner, (Contents::STEPS, &mut cursor), store)?
        {
            return session.emit(key, aggregates, store);
        }
        session.save(id, store);
        store.pause(cursor);
        Ok(())
    }
}

impl KeyedOperator for Sessions {
    fn process(&self, _: usize, key: &[u8], change: Change, store: &mut Store<'_>) -> Result {
        let Some(time) = store.time_of(0, &change.row, self.time) else {
            return Ok(());
        };
        let bounds = Bounds {
            start: time,
            end: time + self.gap,
        };
        let mut id = self.pane_id(key, time);
        let mut pane = if bounds.last() > store.progress() {
            Pane::open(&id, bounds, key, self.pane_aggregates(), store)?
        } else {
            // The row is too old to start a session, but it can still join an open one. That
            // session's start is in one of the first two panes.
            let mut joined = None;
            for (id, stored) in store.scan(Space::Panes, &id, key, 2)? {
                let pane = Pane::decode(&stored, self.pane_aggregates())?;
                if joined.is_none() && pane.bounds.start <= bounds.end {
                    joined = Some((id, pane));
                }
            }
            let Some(joined) = joined else {
                return store.reject_late(0, change.row);
            };
            id = joined.0;
            joined.1
        };
        pane.bounds.start = pane.bounds.start.min(bounds.start);
        pane.bounds.end = pane.bounds.end.max(bounds.end);
        match &self.aggregates {
            Some(aggregates) if aggregates.fits_panes() => {
                let own_id = self.pane_id(key, time);
                aggregates.apply_to_pane(&mut pane.accumulator, &change, &own_id, store)?
            }
            _ => buffer(key, time, &change, store),
        }
        pane.save(&id, store);
        Ok(())
    }

    fn fire(&self, time: i64, key: &[u8], store: &mut Store<'_>) -> Result {
        let aggregates = self.pane_aggregates();
        let id = self.pane_id(key, time + 1 - self.gap);
        let pane = Pane::load(&id, aggregates, store)?.ok_or_else(missing_entry)?;
        if pane.bounds.last() > time {
            store.set_timer(pane.bounds.last(), key);
            return Ok(());
        }
        store.delete(Space::Panes, &id);
        let next_id = self.pane_id(key, pane.bounds.end);
        match Pane::load(&next_id, aggregates, store)? {
            Some(mut next) if next.bounds.start <= pane.bounds.end => {
                next.bounds.start = next.bounds.start.min(pane.bounds.start);
                aggregates.merge(&mut next.accumulator, &pane.accumulator);
                next.save(&next_id, store);
                Ok(())
            }
            _ => self.emit(key, &id, pane, store),
        }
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
