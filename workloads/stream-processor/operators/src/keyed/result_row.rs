//! A row with the results of aggregate calls, one of which may exceed its type.

use quorate_stream_sql::{Row, Value};

use crate::change::{Output, Rejection};
use crate::scalar::EvalError;

/// A row that is built from left to right. It is not emitted if one of its results overflows.
pub(super) struct ResultRow {
    /// A result that overflows is null here.
    values: Row,
    overflow: Option<EvalError>,
}

impl ResultRow {
    /// Starts with the columns that precede the results.
    pub fn new(values: Row) -> Self {
        Self {
            values,
            overflow: None,
        }
    }

    pub fn push(&mut self, result: Result<Value, EvalError>) {
        self.values.push(result.unwrap_or_else(|error| {
            self.overflow.get_or_insert(error);
            Value::Null
        }));
    }

    pub fn map(self, change: impl FnOnce(Row) -> Row) -> Self {
        Self {
            values: change(self.values),
            overflow: self.overflow,
        }
    }

    /// The row, unless a result overflows.
    pub fn into_row(self) -> Option<Row> {
        self.overflow.is_none().then_some(self.values)
    }

    /// The row, unless a result overflows. It is then rejected.
    pub fn or_reject(self, output: &mut Output) -> Option<Row> {
        let Some(EvalError(message)) = self.overflow else {
            return Some(self.values);
        };
        output.reject(0, self.values, Rejection::Overflow(message));
        None
    }
}
