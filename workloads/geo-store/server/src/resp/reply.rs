//! Redis replies and error replies, and their construction from the state machine's outcomes.

use std::borrow::Cow;

use bytes::Bytes;
use quorate_geo_store_core::api::{Error, Item, Value};
use quorate_resp::Reply;

/// The reply to a command.
pub type Response = Result<Frame, ErrorReply>;

/// A successful reply, independent of the protocol version.
pub enum Frame {
    /// A simple string.
    Simple(&'static str),
    /// An integer.
    Integer(i64),
    /// A bulk string.
    Bulk(Bytes),
    /// Text for display.
    Verbatim(String),
    /// No value.
    Null,
    /// An array.
    Array(Vec<Frame>),
    /// A set of bulk strings.
    Set(Vec<Bytes>),
    /// A map of bulk strings.
    Map(Vec<(Bytes, Bytes)>),
}

/// The text of an error reply. It starts with the error's code.
#[derive(Debug)]
pub struct ErrorReply(pub Cow<'static, str>);

/// `+OK`.
pub const OK: Frame = Frame::Simple("OK");
/// Redis's error for an unknown or conflicting option.
pub const SYNTAX: ErrorReply = ErrorReply::of("ERR syntax error");
/// Redis's error for an argument or value that is not a 64-bit integer.
pub const NOT_AN_INTEGER: ErrorReply =
    ErrorReply::of("ERR value is not an integer or out of range");
/// Redis's error for a key of another type.
pub const WRONG_TYPE: ErrorReply =
    ErrorReply::of("WRONGTYPE Operation against a key holding the wrong kind of value");
/// The state machine returned outcomes that do not fit the request.
pub const UNEXPECTED: ErrorReply = ErrorReply::of("ERR the replica returned an unexpected result");

impl ErrorReply {
    /// An error with a fixed text.
    pub const fn of(text: &'static str) -> Self {
        Self(Cow::Borrowed(text))
    }

    /// Redis's error for a wrong number of arguments.
    pub fn arity(command: &[u8]) -> Self {
        let name = quoted(command).to_ascii_lowercase();
        format!("ERR wrong number of arguments for '{name}' command").into()
    }

    /// Redis's error for an expiry time that is out of range.
    pub fn expire_time(command: &[u8]) -> Self {
        let name = quoted(command).to_ascii_lowercase();
        format!("ERR invalid expire time in '{name}' command").into()
    }
}

impl From<String> for ErrorReply {
    fn from(text: String) -> Self {
        Self(text.into())
    }
}

impl From<Error> for ErrorReply {
    fn from(error: Error) -> Self {
        match error {
            Error::WrongType(_) => WRONG_TYPE,
            Error::NotAnInteger => NOT_AN_INTEGER,
            Error::Overflow => Self::of("ERR increment or decrement would overflow"),
            // Clients retry after TRYAGAIN, which is safe only if nothing was written.
            Error::Unavailable(_) => format!("TRYAGAIN {error}").into(),
            Error::Loading => format!("LOADING {error}").into(),
            Error::Timeout(_) => format!("TIMEOUT {error}").into(),
            _ => format!("ERR {error}").into(),
        }
    }
}

/// The start of a client's argument, for an error message.
pub fn quoted(argument: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(&argument[..argument.len().min(128)])
}

/// The value of a register or counter as a Redis string.
pub fn string(item: Item) -> Result<Bytes, ErrorReply> {
    match item.value {
        Value::Register(value) => Ok(value),
        Value::Counter(value) => Ok(value.to_string().into()),
        Value::Siblings(..) | Value::Set(_) | Value::Map(_) => Err(WRONG_TYPE),
    }
}

impl Frame {
    /// An array of bulk strings.
    pub fn strings(strings: impl IntoIterator<Item = Bytes>) -> Self {
        Self::Array(strings.into_iter().map(Self::Bulk).collect())
    }

    fn write(&self, reply: &mut Reply<'_>) {
        match self {
            Self::Simple(text) => reply.simple(text),
            Self::Integer(number) => reply.integer(*number),
            Self::Bulk(bytes) => reply.bulk(bytes),
            Self::Verbatim(text) => reply.verbatim(text),
            Self::Null => reply.null(),
            Self::Array(frames) => {
                reply.array(frames.len());
                frames.iter().for_each(|frame| frame.write(reply));
            }
            Self::Set(elements) => {
                reply.set(elements.len());
                elements.iter().for_each(|element| reply.bulk(element));
            }
            Self::Map(pairs) => {
                reply.map(pairs.len());
                for (field, value) in pairs {
                    reply.bulk(field);
                    reply.bulk(value);
                }
            }
        }
    }
}

/// Encodes a command's reply.
pub fn write(response: Response, mut reply: Reply<'_>) {
    match response {
        Ok(frame) => frame.write(&mut reply),
        Err(ErrorReply(text)) => reply.error(text),
    }
}
