//! A range of keys, from etcd's `key` and `range_end`.

/// The keys that a request names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyRange<'a> {
    /// One key.
    Key(&'a [u8]),
    /// The keys from a start (inclusive) to an optional end (exclusive).
    Span(&'a [u8], Option<&'a [u8]>),
}

impl<'a> KeyRange<'a> {
    /// Every key.
    pub const ALL: Self = Self::Span(&[], None);

    /// An empty `range_end` means one key, and a zero byte means no end.
    pub fn new(key: &'a [u8], range_end: &'a [u8]) -> Self {
        match range_end {
            [] => Self::Key(key),
            [0] => Self::Span(key, None),
            end => Self::Span(key, Some(end)),
        }
    }

    /// The lowest key that the range can contain.
    pub fn start(&self) -> &'a [u8] {
        let (Self::Key(start) | Self::Span(start, _)) = self;
        start
    }

    /// Whether the key is in the range.
    pub fn contains(&self, key: &[u8]) -> bool {
        match *self {
            Self::Key(only) => key == only,
            Self::Span(start, end) => start <= key && end.is_none_or(|end| key < end),
        }
    }
}
