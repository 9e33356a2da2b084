//! The arguments of a Redis (RESP) request, either borrowed from a connection's buffer or owned.

use std::ops::{Index, Range};

/// The byte range of an argument in its request.
pub type Span = Range<u32>;

/// The borrowed arguments of a request. The first is the command name.
#[derive(Clone, Copy, Debug)]
pub struct Args<'a> {
    bytes: &'a [u8],
    spans: &'a [Span],
}

impl<'a> Args<'a> {
    pub(crate) fn new(bytes: &'a [u8], spans: &'a [Span]) -> Self {
        Self { bytes, spans }
    }

    /// The number of arguments.
    pub fn len(&self) -> usize {
        self.spans.len()
    }

    /// Whether there are no arguments: an empty line, which gets no reply.
    pub fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    /// An argument by index.
    #[inline]
    pub fn get(&self, at: usize) -> Option<&'a [u8]> {
        let span = self.spans.get(at)?;
        self.bytes.get(span.start as usize..span.end as usize)
    }

    /// The arguments from this index on.
    pub fn from(&self, at: usize) -> Args<'a> {
        Args {
            bytes: self.bytes,
            spans: self.spans.get(at..).unwrap_or_default(),
        }
    }

    /// Iterates over the arguments.
    pub fn iter(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let bytes = self.bytes;
        self.spans
            .iter()
            .map(move |span| &bytes[span.start as usize..span.end as usize])
    }
}

impl Index<usize> for Args<'_> {
    type Output = [u8];

    /// Panics if the index is out of range. The caller must check the arity first.
    #[inline]
    fn index(&self, at: usize) -> &[u8] {
        let span = &self.spans[at];
        &self.bytes[span.start as usize..span.end as usize]
    }
}

/// An owned request: one queued by MULTI, or one built by the server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Request {
    bytes: Vec<u8>,
    spans: Vec<Span>,
}

impl Request {
    /// Builds a request from its arguments.
    pub fn of<W: AsRef<[u8]>>(args: impl IntoIterator<Item = W>) -> Self {
        let mut request = Self::default();
        for arg in args {
            request.push(arg.as_ref());
        }
        request
    }

    /// Appends an argument.
    pub fn push(&mut self, arg: &[u8]) {
        let start = self.bytes.len() as u32;
        self.bytes.extend_from_slice(arg);
        self.spans.push(start..self.bytes.len() as u32);
    }

    /// The arguments.
    pub fn args(&self) -> Args<'_> {
        Args::new(&self.bytes, &self.spans)
    }

    /// The heap memory in use.
    pub fn size(&self) -> usize {
        self.bytes.capacity() + self.spans.capacity() * size_of::<Span>()
    }

    /// Removes all arguments, and keeps the memory.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.spans.clear();
    }
}

impl From<Args<'_>> for Request {
    fn from(args: Args<'_>) -> Self {
        let mut request = Self {
            bytes: Vec::with_capacity(args.iter().map(<[u8]>::len).sum()),
            spans: Vec::with_capacity(args.len()),
        };
        for arg in args.iter() {
            request.push(arg);
        }
        request
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_owned_request_has_the_same_arguments() {
        let request = Request::of(["SET", "key", ""]);
        let args = request.args();
        assert_eq!((args.len(), &args[0], &args[2]), (3, &b"SET"[..], &b""[..]));
        assert_eq!(Request::from(args.from(1)), Request::of(["key", ""]));
        assert_eq!((args.get(3), args.from(4).len()), (None, 0));
    }
}
