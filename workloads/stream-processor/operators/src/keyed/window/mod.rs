//! Window aggregates. A row is late once all of its windows have closed.

mod cumulative;
mod hopping;
mod pane;
mod separate;
mod sessions;

use quorate_stream_sql::{Time, Value, Window, WindowColumns, Windowing};

pub(super) use self::sessions::Sessions;
use super::KeyedOperator;
use super::accumulator::Aggregates;
use crate::change::Rejection;
use crate::codec::with_ints;
use crate::store::Store;
use crate::windows::Bounds;

pub(super) fn build(windowing: Windowing, aggregates: Aggregates) -> Box<dyn KeyedOperator> {
    match windowing {
        Windowing::Assign(time, Window::Session { gap }) => Box::new(Sessions {
            time,
            gap,
            aggregates: Some(aggregates),
        }),
        Windowing::Assign(
            time,
            Window::Hop {
                size,
                slide,
                offset,
            },
        ) if size > slide && size % slide == 0 && aggregates.is_mergeable() => {
            Box::new(hopping::HoppingWindows {
                time,
                size,
                slide,
                offset,
                aggregates,
            })
        }
        Windowing::Assign(time, window @ Window::Cumulate { .. }) => {
            Box::new(cumulative::CumulativeWindows {
                time,
                window,
                aggregates,
            })
        }
        _ => Box::new(separate::SeparateWindows {
            windowing,
            aggregates,
        }),
    }
}

/// The window in a row's columns. Rejects the row if the window has closed.
pub(super) fn attached_window(
    input: usize,
    row: &[Value],
    columns: WindowColumns,
    store: &mut Store<'_>,
) -> Option<Bounds> {
    let bounds = Bounds {
        start: store.time_of(input, row, Time::Event(columns.start))?,
        end: store.time_of(input, row, Time::Event(columns.end))?,
    };
    if bounds.last() <= store.progress() {
        store.output.reject(input, row.to_vec(), Rejection::Late);
        return None;
    }
    Some(bounds)
}

pub(super) fn window_id(key: &[u8], bounds: Bounds) -> Vec<u8> {
    with_ints(key, &[bounds.end, bounds.start])
}
