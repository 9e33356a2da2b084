//! Errors in a script, with their positions.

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
#[error("line {}, column {}: {message}", position.line, position.column)]
pub struct SqlError {
    /// Where the cause is.
    pub position: Position,
    /// The cause and, where there is one, the fix.
    pub message: String,
}

impl Position {
    /// An error at this position.
    pub fn error(self, message: impl Into<String>) -> SqlError {
        SqlError {
            position: self,
            message: message.into(),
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
