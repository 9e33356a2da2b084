//! Parses RESP replies for in-process callers, such as the HTTP API.

use bytes::Bytes;
use quorate_resp::integer;

/// A parsed RESP2 reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// A simple string, such as `+OK`.
    Done,
    /// An error with its text.
    Error(String),
    /// An integer.
    Integer(i64),
    /// A bulk string.
    Value(Bytes),
    /// A null bulk string or array.
    Nothing,
    /// An array.
    List(Vec<Answer>),
    /// The reply exceeded the output limit.
    TooLarge,
}

impl Answer {
    /// Parses and consumes the next reply.
    pub fn read(bytes: &mut Bytes) -> Option<Self> {
        let end = bytes.windows(2).position(|end| end == b"\r\n")?;
        let line = bytes.split_to(end + 2).slice(..end);
        let (kind, rest) = line.split_first()?;
        let count = || usize::try_from(integer(rest)?).ok();
        Some(match kind {
            b'+' => Self::Done,
            b'-' => Self::Error(String::from_utf8_lossy(rest).into_owned()),
            b':' => Self::Integer(integer(rest)?),
            b'$' => match count() {
                Some(length) if length + 2 <= bytes.len() => {
                    Self::Value(bytes.split_to(length + 2).slice(..length))
                }
                Some(_) => return None,
                None => Self::Nothing,
            },
            b'*' => match count() {
                Some(count) => Self::List((0..count).map_while(|_| Self::read(bytes)).collect()),
                None => Self::Nothing,
            },
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_replied_is_read() {
        let value = |text: &'static str| Answer::Value(Bytes::from_static(text.as_bytes()));
        for (bytes, expected) in [
            ("+OK\r\n", Answer::Done),
            ("-MOVED 1 a:2\r\n", Answer::Error("MOVED 1 a:2".into())),
            (":-7\r\n", Answer::Integer(-7)),
            ("$-1\r\n", Answer::Nothing),
            ("$4\r\na\r\nb\r\n", value("a\r\nb")),
            (
                "*2\r\n$1\r\na\r\n*1\r\n:1\r\n",
                Answer::List(vec![value("a"), Answer::List(vec![Answer::Integer(1)])]),
            ),
        ] {
            let mut bytes = Bytes::from_static(bytes.as_bytes());
            assert_eq!(Answer::read(&mut bytes), Some(expected));
            assert!(bytes.is_empty());
        }
        assert_eq!(Answer::read(&mut Bytes::new()), None);
    }
}
