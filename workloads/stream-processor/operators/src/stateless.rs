//! Operations that need only the current row.

use quorate_stream_sql::{Calc, Operation, Row, Value};

use crate::change::{Change, ChangeKind, Output, Rejection};
use crate::scalar::{Clock, EvalError, is_true, project};
use crate::store::time_of;
use crate::windows::open_windows;

pub(crate) fn transform(operation: &Operation, change: Change, clock: Clock, output: &mut Output) {
    let Change { kind, mut row } = change;
    match operation {
        Operation::Calc(calc) => match calculate(calc, &row, clock) {
            Ok(Some(row)) => output.emit(kind, row),
            Ok(None) => {}
            Err(error) => output.reject(0, row, Rejection::Failed(error.0)),
        },
        Operation::Unnest { column, outer } => {
            let elements = match &row[*column] {
                Value::List(elements) if !elements.is_empty() => &elements[..],
                _ if *outer => &[Value::Null],
                _ => &[],
            };
            for element in elements {
                output.emit(kind, row.iter().chain([element]).cloned().collect());
            }
        }
        Operation::AssignWindows(time, window) => {
            if let Some(time) = time_of(0, &row, *time, clock.now, output) {
                for bounds in open_windows(*window, time, i64::MIN) {
                    output.emit(kind, bounds.append_to(row.clone()));
                }
            }
        }
        Operation::FromChangelog => {
            let symbol = row.last().and_then(Value::as_str);
            if let Some(kind) = ChangeKind::ALL
                .into_iter()
                .find(|kind| Some(kind.symbol()) == symbol)
            {
                row.pop();
                output.emit(kind, row);
            } else {
                let message = "the change kind must be +I, -U, +U or -D";
                output.reject(0, row, Rejection::Failed(message.to_owned()));
            }
        }
        Operation::ToChangelog => {
            row.push(kind.symbol().into());
            output.emit(ChangeKind::Insert, row);
        }
        Operation::Source(_) | Operation::Sink(_) | Operation::Union => output.emit(kind, row),
        _ => unreachable!("the planner gives a stateful operation a key"),
    }
}

fn calculate(calc: &Calc, row: &[Value], clock: Clock) -> Result<Option<Row>, EvalError> {
    if let Some(filter) = &calc.filter
        && !is_true(filter, row, clock)?
    {
        return Ok(None);
    }
    project(&calc.projection, row, clock).map(Some)
}
