//! The encoding of a Redis hash as one value: a sequence of name length, name, value length and value.
//!
//! The lowest bit of the name length is a tombstone. A large hash only marks deleted fields, and is compacted when they make up
//! half of it.
//!
//! In a snapshot or a frame, a field may be followed by its expiry. A packed hash in memory has none.

use std::ops::Range;

use crate::Millis;

/// Precedes the eight bytes of an expiry. It reads as a deleted field, but no real one starts so: its name length is not in the
/// shortest form.
const EXPIRY_PREFIX: [u8; 3] = [0x81, 0, 8];
/// The encoded size of an expiry.
pub(crate) const EXPIRY_BYTES: usize = EXPIRY_PREFIX.len() + size_of::<Millis>();

/// One field of a hash, with its byte ranges.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Field<'a> {
    pub name: &'a [u8],
    pub value: &'a [u8],
    /// The range of the whole field.
    pub all: Range<usize>,
    /// The range of the value, including its length prefix.
    pub tail: Range<usize>,
}

/// An iterator over the live fields of a hash.
#[derive(Clone, Debug)]
pub(crate) struct Fields<'a> {
    bytes: &'a [u8],
    at: usize,
}

/// The fields from offset `at`, which must be the start of a field.
pub(crate) fn fields_from(bytes: &[u8], at: usize) -> Fields<'_> {
    Fields { bytes, at }
}

pub(crate) fn fields(bytes: &[u8]) -> Fields<'_> {
    fields_from(bytes, 0)
}

/// Finds a field by linear search.
pub(crate) fn find<'a>(bytes: &'a [u8], name: &[u8]) -> Option<Field<'a>> {
    fields(bytes).find(|field| field.name == name)
}

impl<'a> Fields<'a> {
    fn number(&mut self) -> Option<usize> {
        let mut number = 0;
        for shift in (0..35).step_by(7) {
            let byte = *self.bytes.get(self.at)?;
            self.at += 1;
            number |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    fn word(&mut self, length: usize) -> Option<&'a [u8]> {
        let word = self.bytes.get(self.at..)?.get(..length)?;
        self.at += length;
        Some(word)
    }
}

impl<'a> Iterator for Fields<'a> {
    type Item = Field<'a>;

    fn next(&mut self) -> Option<Field<'a>> {
        loop {
            let start = self.at;
            let head = self.number()?;
            let name = self.word(head >> 1)?;
            let middle = self.at;
            let length = self.number()?;
            let value = self.word(length)?;
            if head & 1 == 0 {
                return Some(Field {
                    name,
                    value,
                    all: start..self.at,
                    tail: middle..self.at,
                });
            }
        }
    }
}

fn write_varint(out: &mut Vec<u8>, mut number: usize) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Appends a field's name.
pub(crate) fn write_name(out: &mut Vec<u8>, name: &[u8]) {
    write_varint(out, name.len() << 1);
    out.extend_from_slice(name);
}

/// Appends a field's value.
pub(crate) fn write_value(out: &mut Vec<u8>, value: &[u8]) {
    write_varint(out, value.len());
    out.extend_from_slice(value);
}

/// Appends the expiry of the preceding field, if it has one.
pub(crate) fn write_expiry(out: &mut Vec<u8>, expires: Option<Millis>) {
    if let Some(at) = expires {
        out.extend(EXPIRY_PREFIX);
        out.extend(at.to_le_bytes());
    }
}

/// The expiry that follows a field of these bytes.
pub(crate) fn read_expiry(bytes: &[u8], field: &Field<'_>) -> Option<Millis> {
    let time = bytes[field.all.end..].strip_prefix(&EXPIRY_PREFIX)?;
    time.first_chunk().copied().map(Millis::from_le_bytes)
}

/// A field's first byte with the tombstone bit set.
pub(crate) fn tombstone(first: u8) -> u8 {
    first | 1
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn fields_are_found_with_their_ranges() {
        let mut bytes = Vec::new();
        let long = vec![b'x'; 300];
        for (name, value) in [(&b"a"[..], &b"1"[..]), (b"", b"empty"), (&long, b"")] {
            write_name(&mut bytes, name);
            write_value(&mut bytes, value);
        }
        let second = find(&bytes, b"").unwrap();
        assert_eq!(
            (second.value, second.all.clone(), second.tail.clone()),
            (&b"empty"[..], 4..11, 5..11)
        );
        assert_eq!(find(&bytes, &long).unwrap().value, b"");
        assert_eq!((find(&bytes, b"b"), fields(&bytes).count()), (None, 3));
        bytes[4] = tombstone(bytes[4]);
        assert_eq!((find(&bytes, b""), fields(&bytes).count()), (None, 2));
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(bytes in prop::collection::vec(any::<u8>(), 0..100)) {
            let _ = fields(&bytes).count();
        }
    }
}
