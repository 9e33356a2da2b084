//! Errors in a script, with their positions.

use std::fmt;

use crate::limits::MAX_ERRORS;

/// A place in a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The line, from 1.
    pub line: u64,
    /// The column in characters, from 1.
    pub column: u64,
}

/// Why a script is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct SqlError {
    /// Where the cause is.
    pub position: Position,
    /// The cause and, where there is one, the fix.
    pub message: String,
    /// The script's further errors, in order.
    pub others: Vec<SqlError>,
}

impl fmt::Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Position { line, column } = self.position;
        write!(f, "line {line}, column {column}: {}", self.message)?;
        self.others.iter().try_for_each(|it| write!(f, "\n{it}"))
    }
}

/// Collects the errors of independent parts of a script.
#[derive(Default)]
pub(crate) struct Errors(Vec<SqlError>);

impl Errors {
    pub fn add(&mut self, mut error: SqlError) {
        let others = std::mem::take(&mut error.others);
        for error in [error].into_iter().chain(others) {
            if !self.is_full() && !self.0.contains(&error) {
                self.0.push(error);
            }
        }
    }

    pub fn check<T>(&mut self, result: Result<T>) -> Option<T> {
        result.map_err(|error| self.add(error)).ok()
    }

    /// For a result without which checking cannot continue: its error takes the earlier ones along.
    pub fn require<T>(&mut self, result: Result<T>) -> Result<T> {
        result.map_err(|mut error| {
            error.others.append(&mut self.0);
            error
        })
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn is_full(&self) -> bool {
        self.0.len() >= MAX_ERRORS
    }

    pub fn finish(mut self) -> Result<()> {
        self.0.sort_by_key(|error| error.position);
        let mut errors = self.0.into_iter();
        errors.next().map_or(Ok(()), |first| {
            Err(SqlError {
                others: errors.collect(),
                ..first
            })
        })
    }
}

/// Like `collect`, but continues after an error.
pub(crate) fn collect_all<T>(results: impl Iterator<Item = Result<T>>) -> Result<Vec<T>> {
    let mut errors = Errors::default();
    let mut values = Vec::new();
    for result in results {
        values.extend(errors.check(result));
        if errors.is_full() {
            break;
        }
    }
    errors.finish().map(|()| values)
}

impl Position {
    /// An error at this position.
    pub fn error(self, message: impl Into<String>) -> SqlError {
        SqlError {
            position: self,
            message: message.into(),
            others: Vec::new(),
        }
    }

    pub(crate) fn fail<T>(self, message: impl Into<String>) -> Result<T> {
        Err(self.error(message))
    }

    pub(crate) fn unsupported<T>(self, what: &str) -> Result<T> {
        self.fail(format!("{what} is not supported"))
    }
}

pub(crate) type Result<T, E = SqlError> = std::result::Result<T, E>;
