//! Parses Redis (RESP) replies for callers inside the Cache server, such as the HTTP API.

use bytes::Bytes;
use quorate_resp::frame::{Frame, Scanner};
use quorate_resp::integer;

/// A parsed RESP2 reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RespValue {
    /// A simple string, such as `+OK`.
    Status,
    /// An error with its text.
    Error(String),
    Integer(i64),
    /// A bulk string.
    Bulk(Bytes),
    /// A null bulk string or array.
    Null,
    Array(Vec<RespValue>),
    /// The reply exceeded the output limit.
    TooLarge,
}

impl RespValue {
    /// Parses and consumes the next reply.
    pub fn parse(bytes: &mut Bytes) -> Option<Self> {
        let length = Scanner::default().scan(bytes).ok()??;
        let reply = bytes.split_to(length);
        Self::of(Frame::new(&reply), &reply)
    }

    fn of(frame: Frame<'_>, reply: &Bytes) -> Option<Self> {
        let items = frame.items().map(|it| Self::of(it, reply));
        Some(match frame.kind() {
            _ if frame.is_null() => Self::Null,
            b'+' => Self::Status,
            b'-' => Self::Error(String::from_utf8_lossy(frame.content()).into_owned()),
            b':' => Self::Integer(integer(frame.content())?),
            b'$' => Self::Bulk(reply.slice_ref(frame.content())),
            b'*' => Self::Array(items.collect::<Option<_>>()?),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_are_parsed() {
        let value = |text: &'static str| RespValue::Bulk(Bytes::from_static(text.as_bytes()));
        for (bytes, expected) in [
            ("+OK\r\n", RespValue::Status),
            ("-MOVED 1 a:2\r\n", RespValue::Error("MOVED 1 a:2".into())),
            (":-7\r\n", RespValue::Integer(-7)),
            ("$-1\r\n", RespValue::Null),
            ("$4\r\na\r\nb\r\n", value("a\r\nb")),
            (
                "*2\r\n$1\r\na\r\n*1\r\n:1\r\n",
                RespValue::Array(vec![
                    value("a"),
                    RespValue::Array(vec![RespValue::Integer(1)]),
                ]),
            ),
        ] {
            let mut bytes = Bytes::from_static(bytes.as_bytes());
            assert_eq!(RespValue::parse(&mut bytes), Some(expected));
            assert!(bytes.is_empty());
        }
        assert_eq!(RespValue::parse(&mut Bytes::new()), None);
    }
}
