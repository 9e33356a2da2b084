//! The Cache's command errors. The texts match Redis's, because clients parse them.

use quorate_lua::Abort;
use quorate_resp::Args;
use thiserror::Error;

use super::Command;
use crate::blocking::Block;
use crate::keyspace::WriteError;

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum CommandError {
    #[error("ERR unknown command '{name}', with args beginning with: {detail}")]
    Unknown { name: String, detail: String },
    #[error("ERR unknown subcommand '{word}'. Try {command} HELP.")]
    Subcommand { word: String, command: String },
    #[error("ERR wrong number of arguments for '{0}' command")]
    Arity(&'static str),
    #[error("ERR syntax error")]
    Syntax,
    #[error("WRONGTYPE Operation against a key holding the wrong kind of value")]
    WrongType,
    #[error("ERR value is not an integer or out of range")]
    NotInteger,
    #[error("ERR value is not a valid float")]
    NotFloat,
    #[error("ERR value is out of range, must be positive")]
    NotPositive,
    #[error("ERR hash value is not an integer")]
    HashNotInteger,
    #[error("ERR hash value is not a float")]
    HashNotFloat,
    #[error("ERR increment or decrement would overflow")]
    Overflow,
    #[error("ERR increment would produce NaN or Infinity")]
    NotFinite,
    #[error("ERR offset is out of range")]
    Offset,
    #[error("ERR bit offset is not an integer or out of range")]
    BitOffset,
    #[error("ERR bit is not an integer or out of range")]
    Bit,
    #[error("ERR string exceeds maximum allowed size (proto-max-bulk-len)")]
    TooLong,
    #[error("ERR invalid expire time in '{0}' command")]
    ExpireTime(&'static str),
    #[error("ERR no such key")]
    NoSuchKey,
    #[error("ERR DB index is out of range")]
    Database,
    #[error("ERR source and destination objects are the same")]
    SameObject,
    #[error("ERR MULTI calls can not be nested")]
    Nested,
    #[error("ERR {0} without MULTI")]
    WithoutMulti(&'static str),
    #[error("ERR WATCH inside MULTI is not allowed")]
    WatchInMulti,
    #[error("ERR Command not allowed inside a transaction")]
    NotInTransaction,
    #[error("EXECABORT Transaction discarded because of previous errors.")]
    ExecAbort,
    #[error(
        "NOAUTH Authentication required. Send the password of the resource's binding, or use `quorate connect`"
    )]
    NoAuth,
    #[error(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> \
         option can be used to authenticate the client and select the RESP protocol version at the same time. Send the \
         password of the resource's binding, or use `quorate connect`"
    )]
    HelloFirst,
    #[error("WRONGPASS invalid username-password pair or user is disabled.")]
    WrongPass,
    #[error("NOPROTO unsupported protocol version")]
    NoProto,
    #[error("READONLY You can't write against a read only replica.")]
    ReadOnly,
    #[error("CROSSSLOT Keys in request don't hash to the same slot")]
    CrossSlot,
    #[error(
        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list"
    )]
    ZeroRank,
    #[error("ERR Number of keys can't be greater than number of args")]
    TooManyKeys,
    #[error(
        "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is."
    )]
    BitfieldType,
    #[error("BUSYKEY Target key name already exists.")]
    BusyKey,
    #[error("NOPERM this user has no permissions to run the '{0}' command")]
    NoPermission(String),
    #[error("NOPERM this user has no permissions to access one of the {0}s used as arguments")]
    NoAccess(&'static str),
    #[error(
        "ERR Can't execute '{0}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
    )]
    Subscribed(&'static str),
    #[error(
        "ERR a write-through key accepts only SET without options and DEL of one key, outside transactions, scripts and batches"
    )]
    WriteThrough,
    #[error("EXECABORT Transaction discarded because of: {0}")]
    ExecRefused(WriteError),
    #[error(
        "ERR Script exceeded the execution time limit. Raise lua-time-limit with CONFIG SET, or do less at once. Its writes were undone."
    )]
    ScriptTimeout,
    /// Any other limit of a script.
    #[error("{0}")]
    ScriptAborted(Abort),
    /// A text that starts with its own error code.
    #[error("{0}")]
    Coded(String),
    #[error("{0}")]
    Write(WriteError),
    /// An error specific to one command.
    #[error("ERR {0}")]
    Other(String),
}

impl CommandError {
    /// The error for an unknown command, with its name and arguments truncated as in Redis.
    pub fn unknown(args: Args<'_>) -> Self {
        let shorten =
            |word: &[u8]| String::from_utf8_lossy(&word[..word.len().min(128)]).into_owned();
        let mut detail = String::new();
        for word in args.from(1).iter() {
            if detail.len() >= 128 {
                break;
            }
            detail += &format!("'{}' ", shorten(word));
        }
        Self::Unknown {
            name: args.get(0).map(shorten).unwrap_or_default(),
            detail,
        }
    }

    pub fn subcommand(command: &str, word: &[u8]) -> Self {
        Self::Subcommand {
            word: String::from_utf8_lossy(word).chars().take(128).collect(),
            command: command.to_ascii_uppercase(),
        }
    }

    pub fn other(detail: impl Into<String>) -> Self {
        Self::Other(detail.into())
    }
}

/// An error line that starts with its code.
impl From<&'static str> for CommandError {
    fn from(line: &'static str) -> Self {
        Self::Coded(line.into())
    }
}

impl From<Abort> for CommandError {
    fn from(abort: Abort) -> Self {
        match abort {
            Abort::Time => Self::ScriptTimeout,
            _ => Self::ScriptAborted(abort),
        }
    }
}

impl From<WriteError> for CommandError {
    fn from(error: WriteError) -> Self {
        Self::Write(error)
    }
}

/// The arguments of WAIT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wait {
    /// The number of replicas to wait for.
    pub replicas: u64,
    /// The timeout in milliseconds; 0 for none.
    pub millis: u64,
}

/// Any end of a command other than a normal reply.
#[derive(Clone, Debug)]
pub(crate) enum Stop {
    Error(CommandError),
    /// The reply is written; close the connection after it.
    Close,
    /// Another node serves this slot.
    Redirect(u16),
    /// The server executes this command.
    Server(&'static Command),
    /// The server replies once replicas have the client's writes.
    Wait(Wait),
    /// The client waits for an element.
    Block(Block),
    /// The request needs the tier or an origin first.
    NeedsIo,
}

pub(crate) type Done = Result<(), Stop>;

impl<R: Into<CommandError>> From<R> for Stop {
    fn from(error: R) -> Self {
        Self::Error(error.into())
    }
}
