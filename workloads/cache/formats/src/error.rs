//! The errors of decoding.

use std::io;

use quorate_parser_guard::ParserPanic;

/// Why an RDB file or a `DUMP` payload cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum RdbError {
    #[error("the data is truncated")]
    Truncated,
    #[error("invalid {0}")]
    Invalid(&'static str),
    /// Its RDB part lacks the writes since the last rewrite.
    #[error("it belongs to an append-only file (AOF)")]
    AppendOnly,
    #[error("the checksum is wrong")]
    Checksum,
    #[error("a value needs too much memory")]
    TooLarge,
    /// Values have no length prefix, so nothing after this one can be read either.
    #[error("unknown RDB type {0}")]
    UnknownType(u8),
    #[error("key \"{}\": {}", .0.escape_ascii(), .1)]
    InKey(Vec<u8>, Box<RdbError>),
    #[error(transparent)]
    Io(io::Error),
    #[error(transparent)]
    Internal(#[from] ParserPanic),
}

impl From<io::Error> for RdbError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::Truncated,
            _ => Self::Io(error),
        }
    }
}

pub(crate) type Result<T> = std::result::Result<T, RdbError>;

pub(crate) fn check(is_valid: bool, what: &'static str) -> Result<()> {
    is_valid.then_some(()).ok_or(RdbError::Invalid(what))
}
