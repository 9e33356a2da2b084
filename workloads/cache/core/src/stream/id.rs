//! The ID of a stream entry.

use quorate_resp::Reply;

/// Milliseconds in the high half, and a sequence number in the low half.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StreamId(pub u128);

/// An error is a Redis error line.
type Parsed = Result<StreamId, &'static str>;

impl StreamId {
    pub const MIN: Self = Self(0);
    pub const MAX: Self = Self(u128::MAX);
    pub const INVALID: &str = "ERR Invalid stream ID specified as stream command argument";

    pub fn new(millis: u64, sequence: u64) -> Self {
        Self(u128::from(millis) << 64 | u128::from(sequence))
    }

    pub fn millis(self) -> u64 {
        (self.0 >> 64) as u64
    }

    pub fn next(self) -> Option<Self> {
        self.0.checked_add(1).map(Self)
    }

    /// Parses `MILLIS` or `MILLIS-SEQUENCE`.
    pub fn parse(text: &[u8]) -> Parsed {
        Self::parse_or(text, 0)
    }

    fn parse_or(text: &[u8], sequence: u64) -> Parsed {
        let text = str::from_utf8(text).map_err(|_| Self::INVALID)?;
        let number = |text: &str| text.parse().map_err(|_| Self::INVALID);
        Ok(match text.split_once('-') {
            Some((millis, sequence)) => Self::new(number(millis)?, number(sequence)?),
            None => Self::new(number(text)?, sequence),
        })
    }

    /// Parses the start of an interval into its first ID.
    pub fn parse_start(text: &[u8]) -> Parsed {
        match text {
            b"-" => Ok(Self::MIN),
            b"+" => Ok(Self::MAX),
            [b'(', rest @ ..] => Self::parse(rest)?
                .next()
                .ok_or("ERR invalid start ID for the interval"),
            _ => Self::parse(text),
        }
    }

    /// Parses the end of an interval into its last ID.
    pub fn parse_end(text: &[u8]) -> Parsed {
        match text {
            b"-" | b"+" => Self::parse_start(text),
            [b'(', rest @ ..] => Self::parse_or(rest, u64::MAX)?
                .0
                .checked_sub(1)
                .map(Self)
                .ok_or("ERR invalid end ID for the interval"),
            _ => Self::parse_or(text, u64::MAX),
        }
    }

    pub fn reply(self, reply: &mut Reply<'_>) {
        let [first, second] = &mut [itoa::Buffer::new(); 2];
        let millis = first.format(self.millis()).as_bytes();
        let sequence = second.format(self.0 as u64).as_bytes();
        let (mut text, dash) = ([b'-'; 41], millis.len());
        let end = dash + 1 + sequence.len();
        text[..dash].copy_from_slice(millis);
        text[dash + 1..end].copy_from_slice(sequence);
        reply.bulk(&text[..end]);
    }
}
