//! Splits RESP2 and RESP3 replies into frames without decoding them.

use crate::number::integer;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    #[error("invalid length in a RESP reply")]
    Length,
    #[error("unknown RESP type '{}'", .0.escape_ascii())]
    Type(u8),
}

/// Finds the end of a frame incrementally, so that a large reply is scanned once.
#[derive(Default)]
pub struct Scanner {
    offset: usize,
    /// The number of elements that follow the one at `offset`.
    remaining: usize,
}

impl Scanner {
    /// The length of the first frame, once it is complete. Until then, `bytes` may only grow.
    pub fn scan(&mut self, bytes: &[u8]) -> Result<Option<usize>, FrameError> {
        loop {
            let Some(header) = first_line(&bytes[self.offset..]) else {
                return Ok(None);
            };
            // `None` is RESP2's null.
            let length = || {
                let length = integer(header[1..].trim_ascii_end());
                length
                    .map(|it| usize::try_from(it).ok())
                    .ok_or(FrameError::Length)
            };
            let (body, children) = match header[0] {
                b'+' | b'-' | b':' | b'_' | b',' | b'#' | b'(' => (0, 0),
                b'$' | b'=' | b'!' => (length()?.map_or(0, |length| length + 2), 0),
                b'*' | b'~' | b'>' => (0, length()?.unwrap_or(0)),
                b'%' => (0, length()?.unwrap_or(0) * 2),
                other => return Err(FrameError::Type(other)),
            };
            let end = self.offset + header.len() + body;
            if end > bytes.len() {
                return Ok(None);
            }
            let Some(remaining) = self.remaining.saturating_add(children).checked_sub(1) else {
                *self = Self::default();
                return Ok(Some(end));
            };
            *self = Self {
                offset: end,
                remaining,
            };
        }
    }
}

/// One complete value.
#[derive(Clone, Copy)]
pub struct Frame<'a> {
    /// The first line, with its CRLF.
    pub header: &'a [u8],
    pub body: &'a [u8],
}

impl<'a> Frame<'a> {
    /// `bytes` is a frame that a [`Scanner`] found.
    pub fn new(bytes: &'a [u8]) -> Self {
        let header = first_line(bytes).expect("a complete frame has a header");
        Self {
            header,
            body: &bytes[header.len()..],
        }
    }

    /// The type byte.
    pub fn kind(self) -> u8 {
        self.header[0]
    }

    pub fn is_aggregate(self) -> bool {
        b"*~>%".contains(&self.kind())
    }

    pub fn is_null(self) -> bool {
        matches!(self.header, [b'_', ..] | [b'$' | b'*', b'-', ..])
    }

    /// The content of a scalar. It is empty if it is not UTF-8.
    pub fn text(self) -> &'a str {
        str::from_utf8(self.content()).unwrap_or("")
    }

    /// The content of a scalar.
    pub fn content(self) -> &'a [u8] {
        let content = match self.kind() {
            b'$' => self.body,
            b'=' => self.body.strip_prefix(b"txt:").unwrap_or(self.body),
            _ => &self.header[1..],
        };
        content.strip_suffix(b"\r\n").unwrap_or(content)
    }

    /// The elements of an aggregate. A map alternates keys and values.
    pub fn items(self) -> impl Iterator<Item = Frame<'a>> {
        let mut rest = if self.is_aggregate() { self.body } else { &[] };
        std::iter::from_fn(move || {
            let length = Scanner::default().scan(rest).expect("scanned before")?;
            rest.split_off(..length).map(Frame::new)
        })
    }
}

fn first_line(bytes: &[u8]) -> Option<&[u8]> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    Some(&bytes[..=end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_is_found_once_it_is_complete() {
        let input = b"*3\r\n$4\r\na\r\nb\r\n$-1\r\n:-1\r\n";
        let mut scanner = Scanner::default();
        for length in 0..input.len() {
            assert_eq!(scanner.scan(&input[..length]), Ok(None));
        }
        assert_eq!(scanner.scan(input), Ok(Some(input.len())));
        let items = Frame::new(input)
            .items()
            .map(|it| (it.text(), it.is_null()));
        assert!(items.eq([("a\r\nb", false), ("", true), ("-1", false)]));
        assert_eq!(scanner.scan(b"$x\r\n"), Err(FrameError::Length));
    }
}
