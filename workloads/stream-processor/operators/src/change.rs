//! The rows that operators exchange.

use quorate_stream_sql::Row;

/// What a row does to the table that its stream describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// Adds a row.
    Insert,
    /// Retracts the old row of an update.
    UpdateBefore,
    /// Adds the new row of an update.
    UpdateAfter,
    /// Retracts a row.
    Delete,
    /// Retracts all rows. Only a source with a primary key emits it, to every key group of its
    /// `Normalize`. Its row has only metadata.
    Truncate,
}

impl ChangeKind {
    /// The kinds that change one row, indexed by their encoding.
    pub const ALL: [Self; 4] = [
        Self::Insert,
        Self::UpdateBefore,
        Self::UpdateAfter,
        Self::Delete,
    ];

    /// Whether the change removes a row.
    pub fn is_retraction(self) -> bool {
        matches!(self, Self::UpdateBefore | Self::Delete)
    }

    /// The change in the number of rows: 1 or -1.
    pub fn weight(self) -> i64 {
        if self.is_retraction() { -1 } else { 1 }
    }

    /// Flink's notation: `+I`, `-U`, `+U` or `-D`.
    pub fn symbol(self) -> &'static str {
        ["+I", "-U", "+U", "-D"][self as usize]
    }
}

/// A row and its kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Whether the row is added or retracted.
    pub kind: ChangeKind,
    /// The values.
    pub row: Row,
}

/// Why an operator did not process a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// The watermark has passed every result that the row belongs to.
    Late,
    /// An expression failed, with this message.
    Failed(String),
    /// The row lacks a value that the database did not log, so no edit of the script can repair it.
    Incomplete(String),
    /// An aggregate exceeds its type. The row is the node's result, with a null for that aggregate.
    Overflow(String),
}

/// A row that an operator did not process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejected {
    /// The index of the node's input whose columns the row has, except for an overflow.
    pub input: usize,
    /// The values.
    pub row: Row,
    /// The cause.
    pub reason: Rejection,
}

/// What one operator has produced since the caller last drained this.
#[derive(Debug, Default)]
pub struct Output {
    /// The output rows, in order.
    pub changes: Vec<Change>,
    /// The input rows that were not processed.
    pub rejected: Vec<Rejected>,
}

impl Output {
    pub(crate) fn emit(&mut self, kind: ChangeKind, row: Row) {
        self.changes.push(Change { kind, row });
    }

    /// Emits the changes that replace `old` with `new`.
    pub(crate) fn replace(&mut self, old: Option<Row>, new: Option<Row>) {
        match (old, new) {
            (None, None) => {}
            (None, Some(new)) => self.emit(ChangeKind::Insert, new),
            (Some(old), None) => self.emit(ChangeKind::Delete, old),
            (Some(old), Some(new)) => {
                self.emit(ChangeKind::UpdateBefore, old);
                self.emit(ChangeKind::UpdateAfter, new);
            }
        }
    }

    pub(crate) fn reject(&mut self, input: usize, row: Row, reason: Rejection) {
        self.rejected.push(Rejected { input, row, reason });
    }
}
