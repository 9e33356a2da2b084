//! Encodes Redis (RESP) replies into a connection's output buffer.

use std::fmt::Display;
use std::io::Write;

/// The client's protocol version. HELLO changes it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Version {
    /// The default.
    #[default]
    Resp2,
    /// With maps, sets, doubles and pushes.
    Resp3,
}

/// A reply writer. For RESP2 clients, RESP3 types are downgraded as Redis does it.
#[derive(Debug)]
pub struct Reply<'a> {
    /// The buffer to append to.
    pub out: &'a mut Vec<u8>,
    /// The protocol version.
    pub version: Version,
    end: usize,
    omitted: usize,
}

impl<'a> Reply<'a> {
    /// A writer for a client with this version.
    pub fn new(out: &'a mut Vec<u8>, version: Version) -> Self {
        Self {
            out,
            version,
            end: usize::MAX,
            omitted: 0,
        }
    }

    /// Omits strings and numbers that would grow the buffer beyond `end`. A short request can ask for gigabytes.
    #[must_use]
    pub fn with_limit(self, end: usize) -> Self {
        Self { end, ..self }
    }

    /// The number of omitted bytes. If it is not zero, the output must not be sent.
    pub fn omitted(&self) -> usize {
        self.omitted
    }

    /// Whether this many more bytes fit. If not, they count as omitted.
    #[inline]
    fn fits(&mut self, bytes: usize) -> bool {
        let fits = self.out.len() + bytes <= self.end;
        if !fits {
            self.omitted += bytes;
        }
        fits
    }

    fn is_resp2(&self) -> bool {
        self.version == Version::Resp2
    }

    #[inline]
    fn header(&mut self, kind: u8, number: i64) {
        // Nearly all numbers are short, and an array of fixed length is appended without a call.
        let digit = |place: i64| b'0' + (number / place % 10) as u8;
        match number {
            0..10 => self.append([kind, digit(1), b'\r', b'\n']),
            10..100 => self.append([kind, digit(10), digit(1), b'\r', b'\n']),
            _ => self.long_header(kind, number),
        }
    }

    #[inline]
    fn append<const N: usize>(&mut self, bytes: [u8; N]) {
        if self.fits(N) {
            self.out.extend_from_slice(&bytes);
        }
    }

    fn long_header(&mut self, kind: u8, number: i64) {
        let mut buffer = itoa::Buffer::new();
        let digits = buffer.format(number).as_bytes();
        if !self.fits(digits.len() + 3) {
            return;
        }
        self.out.reserve(digits.len() + 3);
        self.out.push(kind);
        self.out.extend_from_slice(digits);
        self.out.extend_from_slice(b"\r\n");
    }

    /// `+OK`.
    #[inline]
    pub fn ok(&mut self) {
        self.out.extend_from_slice(b"+OK\r\n");
    }

    /// A simple string.
    pub fn simple(&mut self, text: &str) {
        self.line(b'+', text);
    }

    /// An error that starts with its code, such as `ERR no such key`.
    pub fn error(&mut self, error: impl Display) {
        self.line(b'-', error);
    }

    fn line(&mut self, kind: u8, text: impl Display) {
        let start = self.out.len();
        self.out.push(kind);
        self.write(format_args!("{text}"));
        // The text may contain client input, which must not break the line.
        for byte in &mut self.out[start..] {
            if matches!(byte, b'\r' | b'\n') {
                *byte = b' ';
            }
        }
        self.out.extend_from_slice(b"\r\n");
        if self.out.len() > self.end {
            self.omitted += self.out.len() - start;
            self.out.truncate(start);
        }
    }

    fn write(&mut self, text: std::fmt::Arguments<'_>) {
        // Writing to memory does not fail.
        let _ = self.out.write_fmt(text);
    }

    pub fn integer(&mut self, number: i64) {
        self.header(b':', number);
    }

    /// A bulk string.
    pub fn bulk(&mut self, bytes: &[u8]) {
        self.header(b'$', bytes.len() as i64);
        if !self.fits(bytes.len() + 2) {
            return;
        }
        self.out.reserve(bytes.len() + 2);
        self.out.extend_from_slice(bytes);
        self.out.extend_from_slice(b"\r\n");
    }

    /// A bulk string of a displayed value.
    pub fn text(&mut self, text: impl Display) {
        self.bulk(text.to_string().as_bytes());
    }

    /// A null bulk string.
    pub fn null(&mut self) {
        self.out.extend_from_slice(if self.is_resp2() {
            b"$-1\r\n"
        } else {
            b"_\r\n"
        });
    }

    pub fn null_array(&mut self) {
        self.out.extend_from_slice(if self.is_resp2() {
            b"*-1\r\n"
        } else {
            b"_\r\n"
        });
    }

    /// An array header. The elements follow.
    pub fn array(&mut self, length: usize) {
        self.header(b'*', length as i64);
    }

    /// A map header. The keys and values follow.
    pub fn map(&mut self, pairs: usize) {
        match self.is_resp2() {
            true => self.header(b'*', pairs as i64 * 2),
            false => self.header(b'%', pairs as i64),
        }
    }

    /// A set header. The elements follow.
    pub fn set(&mut self, length: usize) {
        self.header(if self.is_resp2() { b'*' } else { b'~' }, length as i64);
    }

    /// The header of an out-of-band push. The elements follow.
    pub fn push(&mut self, length: usize) {
        self.header(if self.is_resp2() { b'*' } else { b'>' }, length as i64);
    }

    pub fn double(&mut self, number: f64) {
        match self.is_resp2() {
            true => self.text(number),
            false => {
                self.write(format_args!(",{number}\r\n"));
            }
        }
    }

    pub fn boolean(&mut self, value: bool) {
        let reply = match (self.is_resp2(), value) {
            (true, true) => b":1\r\n",
            (true, false) => b":0\r\n",
            (false, true) => b"#t\r\n",
            (false, false) => b"#f\r\n",
        };
        self.out.extend_from_slice(reply);
    }

    /// A verbatim string: multi-line text for display.
    pub fn verbatim(&mut self, text: &str) {
        if self.is_resp2() {
            return self.bulk(text.as_bytes());
        }
        self.header(b'=', text.len() as i64 + 4);
        self.out.extend_from_slice(b"txt:");
        self.out.extend_from_slice(text.as_bytes());
        self.out.extend_from_slice(b"\r\n");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(version: Version, write: impl Fn(&mut Reply<'_>)) -> String {
        let mut out = Vec::new();
        write(&mut Reply::new(&mut out, version));
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn output_beyond_the_limit_is_counted_but_not_written() {
        let write = |reply: &mut Reply<'_>| {
            reply.array(3);
            reply.bulk(b"twelve bytes");
            reply.simple("fine");
            reply.integer(100);
        };
        let whole = written(Version::Resp2, write).len();
        for end in 0..=whole {
            let mut out = Vec::new();
            let mut reply = Reply::new(&mut out, Version::Resp2).with_limit(end);
            write(&mut reply);
            let omitted = reply.omitted();
            assert!(out.len() <= end && out.len() + omitted == whole, "{end}");
        }
    }

    #[test]
    fn each_version_gets_its_own_form() {
        type Case = (fn(&mut Reply<'_>), &'static str, &'static str);
        let cases: [Case; 13] = [
            (|reply| reply.ok(), "+OK\r\n", "+OK\r\n"),
            (
                |reply| reply.error("ERR a\r\nb"),
                "-ERR a  b\r\n",
                "-ERR a  b\r\n",
            ),
            (|reply| reply.integer(-7), ":-7\r\n", ":-7\r\n"),
            (
                |reply| reply.bulk(b"a\r\n"),
                "$3\r\na\r\n\r\n",
                "$3\r\na\r\n\r\n",
            ),
            (|reply| reply.null(), "$-1\r\n", "_\r\n"),
            (|reply| reply.null_array(), "*-1\r\n", "_\r\n"),
            (|reply| reply.array(2), "*2\r\n", "*2\r\n"),
            (|reply| reply.map(2), "*4\r\n", "%2\r\n"),
            (|reply| reply.set(2), "*2\r\n", "~2\r\n"),
            (|reply| reply.push(2), "*2\r\n", ">2\r\n"),
            (|reply| reply.double(1.5), "$3\r\n1.5\r\n", ",1.5\r\n"),
            (|reply| reply.boolean(true), ":1\r\n", "#t\r\n"),
            (
                |reply| reply.verbatim("ab"),
                "$2\r\nab\r\n",
                "=6\r\ntxt:ab\r\n",
            ),
        ];
        for (write, old, new) in cases {
            assert_eq!(written(Version::Resp2, write), old);
            assert_eq!(written(Version::Resp3, write), new);
        }
    }
}
