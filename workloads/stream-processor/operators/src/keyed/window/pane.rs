//! Panes: the partial results from which windows are assembled.

use quorate_stream_sql::Row;

use crate::change::{Change, ChangeKind};
use crate::codec::{decode_change, decode_int, encode_change, encode_int, with_ints};
use crate::keyed::KeyedOperator;
use crate::keyed::accumulator::{Accumulator, Aggregates};
use crate::state::MemoryState;
use crate::store::{Result, Space, Store, inspect};
use crate::windows::Bounds;

pub(super) struct Pane {
    /// The first window that the pane is part of.
    pub bounds: Bounds,
    pub accumulator: Accumulator,
}

impl Pane {
    pub fn decode(mut stored: &[u8], aggregates: &Aggregates) -> Result<Self> {
        Ok(Self {
            bounds: decode_bounds(&mut stored)?,
            accumulator: aggregates.decode(stored)?,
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

    pub fn result(&self, id: &[u8], aggregates: &Aggregates) -> Result<Row> {
        Ok(self
            .bounds
            .append_to(aggregates.result(id, &self.accumulator)?))
    }

    /// Emits the pane as a window, unless all of its rows were retracted.
    pub fn emit(&self, id: &[u8], aggregates: &Aggregates, store: &mut Store<'_>) -> Result {
        if self.accumulator.rows != 0 {
            store
                .output
                .emit(ChangeKind::Insert, self.result(id, aggregates)?);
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

/// Removes and visits the buffered rows with `first <= time <= last`.
pub(super) fn drain(
    key: &[u8],
    first: i64,
    last: i64,
    store: &mut Store<'_>,
    mut visit: impl FnMut(&mut Store<'_>, Change) -> Result,
) -> Result {
    store.for_each(
        Space::Buffer,
        &with_ints(key, &[first]),
        &with_ints(key, &[last]),
        |store, id, mut stored| {
            store.delete(Space::Buffer, id);
            visit(store, decode_change(&mut stored)?)
        },
    )
}

/// What the open windows of a key would emit if the input ended. Fires the timers, whose ID must be
/// the key, on a copy of the key's state.
pub(super) fn preview(
    operator: &dyn KeyedOperator,
    key: &[u8],
    limit: usize,
    store: &mut Store<'_>,
) -> Result<Vec<Row>> {
    let closed = store.progress();
    inspect(&mut MemoryState::new(), None, |copy| {
        for space in [Space::Panes, Space::Details, Space::Buffer] {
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
