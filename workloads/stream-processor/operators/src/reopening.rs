//! Keeps emitted windows closed after the watermark was lowered.

use quorate_stream_sql::{Join, JoinStrategy, Operation, Time, TopN, Value, Window, Windowing};

use crate::store::{Result, Store, gaps};
use crate::timers::TimeRange;
use crate::windows::align;

/// Whether one of a row's windows may have been emitted before the watermark was lowered.
pub(crate) fn has_emitted_window(
    operation: &Operation,
    input: usize,
    row: &[Value],
    store: &mut Store<'_>,
) -> Result<bool> {
    let zone = store.zone();
    let instant = |time| zone.map_or(time, |zone| zone.last_instant_ms(time));
    let mut closed = gaps::closed_ranges(store)?.iter();
    Ok(closed.any(|[from, to]| {
        closing_times(operation, input, row)
            .is_some_and(|[first, last]| instant(first) <= *to && *from <= instant(last))
    }))
}

/// The earliest and the latest time at which a window of this row closes. `None` for an operation
/// without windows, which emits each row's results once whenever it arrives.
fn closing_times(operation: &Operation, input: usize, row: &[Value]) -> Option<TimeRange> {
    let columns = match operation {
        &Operation::AssignWindows(Time::Event(column), window)
        | &Operation::WindowAggregate(Windowing::Assign(Time::Event(column), window), _) => {
            let time = row[column].as_millis()?;
            return Some(match window {
                Window::Hop { size, .. } => [time, time + size - 1],
                Window::Cumulate { size, offset, .. } => {
                    [time, align(time, size, offset) + size - 1]
                }
                Window::Session { gap } => [time + gap - 1; 2],
            });
        }
        Operation::WindowAggregate(Windowing::Attached(columns), _)
        | Operation::TopN(TopN {
            window: Some(columns),
            ..
        }) => columns,
        Operation::Join(Join {
            strategy: JoinStrategy::Window(columns),
            ..
        }) => &columns[input],
        _ => return None,
    };
    Some([row[columns.end].as_millis()? - 1; 2])
}
