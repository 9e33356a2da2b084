//! Panes: the partial results from which windows are assembled.

use quorate_stream_sql::Row;

use crate::change::{Change, ChangeKind};
use crate::codec::{decode_change, decode_int, encode_change, encode_int, with_ints};
use crate::keyed::KeyedOperator;
use crate::keyed::accumulator::{Accumulator, Aggregates};
use crate::keyed::result_row::ResultRow;
use crate::state::MemoryState;
use crate::store::{Cursor, Result, Space, Store, inspect};
use crate::windows::Bounds;

pub(super) struct Pane {
    /// The first window that the pane is part of.
    pub bounds: Bounds,
    pub accumulator: Accumulator,
}

impl Pane {
    pub fn decode(mut stored: &[u8], aggregates: &Aggregates) -> Result<Self> {
        let bounds = decode_bounds(&mut stored)?;
        // Up to release 0.5.0, a session that kept its rows stored only a row count of zero.
        let mut calls = stored;
        let accumulator = if decode_int(&mut calls)? == 0 && calls.is_empty() {
            aggregates.empty()
        } else {
            aggregates.decode(stored)?
        };
        Ok(Self {
            bounds,
            accumulator,
        })
    }

    pub fn load(id: &[u8], aggregates: &Aggregates, store: &mut Store<'_>) -> Result<Option<Self>> {
        store
            .get(Space::Panes, id)?
            .map(|stored| Self::decode(&stored, aggregates))
            .transpose()
    }

    /// Loads a pane, or starts one and sets the timer that closes `bounds`.
    pub fn open(
        id: &[u8],
        bounds: Bounds,
        timer_id: &[u8],
        aggregates: &Aggregates,
        store: &mut Store<'_>,
    ) -> Result<Self> {
        Ok(Self::load(id, aggregates, store)?.unwrap_or_else(|| {
            store.set_timer(bounds.last(), timer_id);
            Self {
                bounds,
                accumulator: aggregates.empty(),
            }
        }))
    }

    pub fn save(&self, id: &[u8], store: &mut Store<'_>) {
        let mut stored = Vec::with_capacity(128);
        encode_int(self.bounds.start, &mut stored);
        encode_int(self.bounds.end - self.bounds.start, &mut stored);
        self.accumulator.encode(&mut stored);
        store.put(Space::Panes, id, &stored);
    }

    pub fn result(&self, id: &[u8], aggregates: &Aggregates) -> Result<ResultRow> {
        let result = aggregates.result(id, &self.accumulator)?;
        Ok(result.map(|row| self.bounds.append_to(row)))
    }

    /// Emits the pane as a window, unless all of its rows were retracted.
    pub fn emit(&self, id: &[u8], aggregates: &Aggregates, store: &mut Store<'_>) -> Result {
        if self.accumulator.rows != 0
            && let Some(row) = self.result(id, aggregates)?.or_reject(store.output)
        {
            store.output.emit(ChangeKind::Insert, row);
        }
        Ok(())
    }
}

fn decode_bounds(stored: &mut &[u8]) -> Result<Bounds> {
    let start = decode_int(stored)?;
    Ok(Bounds {
        start,
        end: start + decode_int(stored)?,
    })
}

/// Keeps a row until its window closes, for aggregates that cannot be merged.
pub(super) fn buffer(key: &[u8], time: i64, change: &Change, store: &mut Store<'_>) {
    let (id, mut stored) = (with_ints(key, &[time, store.next_sequence()]), Vec::new());
    encode_change(change, &mut stored);
    store.put(Space::Buffer, &id, &stored);
}

/// What some panes of a key have stored beside their accumulators.
pub(super) struct Contents<'a> {
    pub key: &'a [u8],
    /// The numbers in the IDs of the first and the last pane.
    pub panes: [i64; 2],
    /// The times of the first and the last buffered row.
    pub times: [i64; 2],
}

impl Contents<'_> {
    /// The steps of a timer that [`Self::drain_into`] takes.
    pub const STEPS: i64 = 2;

    /// Moves the distinct values and the rows into an accumulator whose details belong to `owner`.
    /// A window has both if it was open during an upgrade or an edit. Returns false if the timer
    /// must pause.
    pub fn drain_into(
        &self,
        accumulator: &mut Accumulator,
        owner: &[u8],
        aggregates: &Aggregates,
        (step, cursor): (i64, &mut Cursor),
        store: &mut Store<'_>,
    ) -> Result<bool> {
        if aggregates.is_mergeable() {
            return Ok(true);
        }
        let range = |ends: [i64; 2]| ends.map(|it| with_ints(self.key, &[it]));
        let [first, last] = range(self.panes);
        let merge = |store: &mut Store<'_>, id: &[u8], _: &[u8]| {
            let mut entry = &id[self.key.len()..];
            let _pane = decode_int(&mut entry)?;
            aggregates.merge_value(accumulator, entry, owner, store)
        };
        if !store.drain(
            Space::DistinctValues,
            (&first, &last),
            (step, cursor),
            merge,
        )? {
            return Ok(false);
        }
        let [first, last] = range(self.times);
        let apply = |store: &mut Store<'_>, _: &[u8], mut stored: &[u8]| {
            aggregates.apply(accumulator, &decode_change(&mut stored)?, owner, store)
        };
        store.drain(Space::Buffer, (&first, &last), (step + 1, cursor), apply)
    }
}

/// What the open windows of a key would emit if the input ended. Fires the timers, whose ID must be
/// the key, on a copy of the key's state. A paused timer starts there at its first step again, so
/// each step must leave a state on which it can be repeated.
pub(super) fn preview(
    operator: &dyn KeyedOperator,
    key: &[u8],
    limit: usize,
    store: &mut Store<'_>,
) -> Result<Vec<Row>> {
    let closed = store.progress();
    inspect(&mut MemoryState::new(), None, |copy| {
        for space in [
            Space::Panes,
            Space::Details,
            Space::Buffer,
            Space::DistinctValues,
        ] {
            store.for_each(space, key, key, |_, id, mut stored| {
                copy.put(space, id, stored);
                if matches!(space, Space::Panes) {
                    copy.set_timer(decode_bounds(&mut stored)?.last(), key);
                }
                Ok(())
            })?;
        }
        copy.watermark = i64::MAX;
        while copy.has_due_timer() && copy.output.changes.len() < limit {
            copy.fire_timers(&|time, id, copy| {
                operator.fire(time, id, copy)?;
                if time <= closed {
                    copy.output.changes.clear();
                }
                Ok(())
            })?;
        }
        Ok(copy
            .output
            .changes
            .drain(..)
            .map(|change| change.row)
            .collect())
    })
}

#[cfg(test)]
mod tests {
    use quorate_stream_sql::Operation;

    use super::*;
    use crate::tests::Job;

    #[test]
    fn a_session_pane_without_partial_results_is_empty() {
        let job = Job::new(
            "SELECT COUNT(DISTINCT v) FROM a GROUP BY k, SESSION(ts, INTERVAL '5' SECOND)",
        );
        let nodes = &job.plan().nodes;
        let node = nodes.iter().find(|node| node.is_stateful()).unwrap();
        let input = &nodes[node.inputs[0].node];
        let Operation::WindowAggregate(_, calls) = &node.operation else {
            panic!("{} is not a window", node.id);
        };
        let aggregates = Aggregates::new(calls, 1, input, node);
        let pane = Pane::decode(&with_ints(&[], &[1000, 5000, 0]), &aggregates).unwrap();
        assert!(pane.bounds.end == 6000 && !pane.accumulator.has_values());
    }
}
