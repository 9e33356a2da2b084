//! Why a Redis command fails, and Redis's error texts.

use std::borrow::Cow;

use quorate_store::StateError;

use crate::api::{Error, MAX_RESPONSE_BYTES, MULTIPLE_WINNERS};
use crate::replica::ReplicaError;

pub type Result<T = ()> = std::result::Result<T, Failure>;

pub const SYNTAX: &str = "ERR syntax error";
pub const NOT_AN_INTEGER: &str = "ERR value is not an integer or out of range";
pub const WRONG_TYPE: &str = "WRONGTYPE Operation against a key holding the wrong kind of value";
pub const UNEXPECTED: &str = "ERR the replica returned an unexpected result";

/// Why a command failed. It displays as an error reply.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// An error for the client, which starts with its code.
    #[error("{0}")]
    Reply(Cow<'static, str>),
    /// A reply exceeds this limit. Like the next one, it is an error for the client, and aborts a script.
    #[error("ERR the reply exceeds {0} bytes; read less at a time")]
    ReplyTooLarge(usize),
    /// The tombstones of a removed range exceed this limit.
    #[error(
        "OOM the removed range exceeds {0} bytes; remove less at a time, delete the key, or raise spec.resources.requests.memory"
    )]
    RemovalTooLarge(usize),
    /// The reply has this size, for which no memory is reserved. The command has been undone.
    #[error("TRYAGAIN {}", Error::NeedsReplyRoom(*.0))]
    NeedsRoom(usize),
    /// The command could have several winners. It fails its whole transaction or script.
    #[error("ERR {MULTIPLE_WINNERS}")]
    MultipleWinners,
    /// The command cannot run within one step of this replica.
    #[error("TRYAGAIN the keys are moving between members")]
    NotLocal,
    /// The command must run again when the replica has built an index.
    #[error("TRYAGAIN {}", ReplicaError::Unindexed)]
    Unindexed,
    /// The member must stop.
    #[error("ERR {0}")]
    Store(#[from] StateError),
}

impl Failure {
    /// Returns an encoded reply, unless it is an error.
    pub fn check(reply: Vec<u8>) -> Result<Vec<u8>> {
        match reply.strip_prefix(b"-") {
            Some(error) => Err(String::from_utf8_lossy(error.trim_ascii_end())
                .into_owned()
                .into()),
            None => Ok(reply),
        }
    }

    /// Redis's error for a wrong number of arguments.
    pub fn arity(command: &[u8]) -> Self {
        format!(
            "ERR wrong number of arguments for '{}' command",
            quoted(command).to_ascii_lowercase()
        )
        .into()
    }
}

impl From<&'static str> for Failure {
    fn from(text: &'static str) -> Self {
        Self::Reply(text.into())
    }
}

impl From<String> for Failure {
    fn from(text: String) -> Self {
        Self::Reply(text.into())
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::WrongType(_) => WRONG_TYPE.into(),
            Error::NotAnInteger => NOT_AN_INTEGER.into(),
            Error::Overflow => "ERR increment or decrement would overflow".into(),
            // Clients retry after TRYAGAIN, which is safe only if nothing was written.
            Error::Unavailable(_) | Error::NeedsReplyRoom(_) => format!("TRYAGAIN {error}").into(),
            Error::Loading => format!("LOADING {error}").into(),
            Error::Timeout(_) => format!("TIMEOUT {error}").into(),
            _ => format!("ERR {error}").into(),
        }
    }
}

impl From<ReplicaError> for Failure {
    fn from(error: ReplicaError) -> Self {
        match error {
            ReplicaError::Request(error) => error.into(),
            ReplicaError::Store(error) => error.into(),
            ReplicaError::Unindexed => Self::Unindexed,
            ReplicaError::Malformed => StateError::Corrupt(error.to_string()).into(),
        }
    }
}

/// The start of a client's argument, for an error message.
pub fn quoted(argument: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(&argument[..argument.len().min(128)])
}

/// The fewest bytes that a bulk string adds to a reply besides its own.
pub const BULK_BYTES: usize = 6;

pub fn check_reply_size(bytes: usize) -> Result {
    check_reply_within(bytes, MAX_RESPONSE_BYTES)
}

pub fn check_reply_within(bytes: usize, max_bytes: usize) -> Result {
    if bytes > max_bytes {
        return Err(Failure::ReplyTooLarge(max_bytes));
    }
    Ok(())
}

pub fn check_room(bytes: usize, room: usize) -> Result {
    if bytes > room {
        return Err(Failure::NeedsRoom(bytes));
    }
    Ok(())
}

/// `command` is the one that reads the collection in pages.
pub fn too_large(command: &str) -> Failure {
    format!("ERR the collection is too large for one reply; use {command}").into()
}
