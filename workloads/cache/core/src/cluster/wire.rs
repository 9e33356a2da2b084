//! The binary encoding of the Cache's cluster bus messages and cluster map. It has no schema: integers are varints, lists and
//! strings are length-prefixed, and enums start with a tag. The decoder allocates in proportion to the input, never to a declared
//! length.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{Buf, Bytes};

use crate::slot::{SLOTS, Slots};

/// A decoding error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed: {0}")]
pub struct Malformed(pub &'static str);

/// A type with a binary encoding.
pub(super) trait Wire: Sized {
    fn put(&self, out: &mut Vec<u8>);
    fn take(input: &mut Bytes) -> Result<Self, Malformed>;
}

/// The format version: the first byte of every encoding.
const VERSION: u8 = 1;

pub(super) fn encode(value: &impl Wire) -> Bytes {
    let mut out = vec![VERSION];
    value.put(&mut out);
    out.into()
}

pub(super) fn decode<T: Wire>(mut bytes: Bytes) -> Result<T, Malformed> {
    if u8::take(&mut bytes)? != VERSION {
        return Err(Malformed("unsupported version"));
    }
    let value = T::take(&mut bytes)?;
    match bytes.is_empty() {
        true => Ok(value),
        false => Err(Malformed("trailing bytes")),
    }
}

impl Wire for u8 {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(*self);
    }

    fn take(input: &mut Bytes) -> Result<Self, Malformed> {
        input.try_get_u8().map_err(|_| Malformed("truncated"))
    }
}

impl Wire for u64 {
    fn put(&self, out: &mut Vec<u8>) {
        let mut rest = *self;
        while rest >= 0x80 {
            out.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        out.push(rest as u8);
    }

    fn take(input: &mut Bytes) -> Result<Self, Malformed> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let byte = u8::take(input)?;
            let part = u64::from(byte & 0x7f);
            if part << shift >> shift != part {
                break;
            }
            value |= part << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(Malformed("an integer larger than 64 bits"))
    }
}

macro_rules! narrow {
    ($($type:ty),*) => {$(
        impl Wire for $type {
            fn put(&self, out: &mut Vec<u8>) {
                u64::from(*self).put(out);
            }

            fn take(input: &mut Bytes) -> Result<Self, Malformed> {
                u64::take(input)?.try_into().map_err(|_| Malformed("a number out of range"))
            }
        }
    )*};
}
narrow!(u16, u32);

impl Wire for bool {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }

    fn take(input: &mut Bytes) -> Result<Self, Malformed> {
        match u8::take(input)? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(Malformed("invalid boolean")),
        }
    }
}

impl Wire for Bytes {
    fn put(&self, out: &mut Vec<u8>) {
        (self.len() as u64).put(out);
        out.extend_from_slice(self);
    }

    fn take(input: &mut Bytes) -> Result<Self, Malformed> {
        let length = usize::try_from(u64::take(input)?).unwrap_or(usize::MAX);
        match length <= input.len() {
            true => Ok(input.split_to(length)),
            false => Err(Malformed("truncated")),
        }
    }
}

impl Wire for String {
    fn put(&self, out: &mut Vec<u8>) {
        (self.len() as u64).put(out);
        out.extend_from_slice(self.as_bytes());
    }

    fn take(input: &mut Bytes) -> Result<Self, Malformed> {
        let bytes = <Bytes as Wire>::take(input)?;
        String::from_utf8(bytes.into()).map_err(|_| Malformed("invalid UTF-8"))
    }
}

impl Wire for Arc<str> {
    fn put(&self, out: &mut Vec<u8>) {
        (self.len() as u64).put(out);
        out.extend_from_slice(self.as_bytes());
    }

    fn take(input: &mut Bytes) -> Result<Self, Malformed> {
        let bytes = <Bytes as Wire>::take(input)?;
        let text = std::str::from_utf8(&bytes).map_err(|_| Malformed("invalid UTF-8"))?;
        Ok(text.into())
    }
}

impl<T: Wire> Wire for Arc<T> {
    fn put(&self, out: &mut Vec<u8>) {
        T::put(self, out);
    }

    fn take(input: &mut Bytes) -> Result<Self, Malformed> {
        T::take(input).map(Arc::new)
    }
}

impl<T: Wire> Wire for Option<T> {
    fn put(&self, out: &mut Vec<u8>) {
        self.is_some().put(out);
        if let Some(value) = self {
            value.put(out);
        }
    }

    fn take(input: &mut Bytes) -> Result<Self, Malformed> {
        match bool::take(input)? {
            true => T::take(input).map(Some),
            false => Ok(None),
        }
    }
}

impl<A: Wire, B: Wire> Wire for (A, B) {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
        self.1.put(out);
    }

    fn take(input: &mut Bytes) -> Result<Self, Malformed> {
        Ok((A::take(input)?, B::take(input)?))
    }
}

fn put_all<T: Wire>(all: impl ExactSizeIterator<Item = T>, out: &mut Vec<u8>) {
    (all.len() as u64).put(out);
    for one in all {
        one.put(out);
    }
}

/// Each item takes at least one byte, so an oversized length fails at the end of the input.
fn take_all<T: Wire, C: Default + Extend<T>>(input: &mut Bytes) -> Result<C, Malformed> {
    let mut all = C::default();
    for _ in 0..u64::take(input)? {
        all.extend([T::take(input)?]);
    }
    Ok(all)
}

impl<T: Wire + Clone> Wire for Vec<T> {
    fn put(&self, out: &mut Vec<u8>) {
        put_all(self.iter().cloned(), out);
    }

    fn take(input: &mut Bytes) -> Result<Self, Malformed> {
        take_all::<T, _>(input)
    }
}

impl<T: Wire + Clone + Ord> Wire for BTreeSet<T> {
    fn put(&self, out: &mut Vec<u8>) {
        put_all(self.iter().cloned(), out);
    }

    fn take(input: &mut Bytes) -> Result<Self, Malformed> {
        take_all::<T, _>(input)
    }
}

impl<K: Wire + Clone + Ord, V: Wire + Clone> Wire for BTreeMap<K, V> {
    fn put(&self, out: &mut Vec<u8>) {
        put_all(
            self.iter().map(|(key, value)| (key.clone(), value.clone())),
            out,
        );
    }

    fn take(input: &mut Bytes) -> Result<Self, Malformed> {
        take_all::<(K, V), _>(input)
    }
}

impl Wire for Slots {
    fn put(&self, out: &mut Vec<u8>) {
        let ranges: Vec<(u16, u16)> = self
            .ranges()
            .map(|range| (range.start, range.end))
            .collect();
        ranges.put(out);
    }

    fn take(input: &mut Bytes) -> Result<Self, Malformed> {
        let mut slots = Slots::default();
        for (start, end) in Vec::<(u16, u16)>::take(input)? {
            if start >= end || end > SLOTS {
                return Err(Malformed("invalid slot range"));
            }
            slots.insert_range(start..end);
        }
        Ok(slots)
    }
}

/// Implements `Wire` for a struct or enum. Fields are encoded in the listed order.
macro_rules! wire {
    (struct $name:ident { $($field:ident),* $(,)? }) => {
        impl $crate::cluster::wire::Wire for $name {
            fn put(&self, out: &mut Vec<u8>) {
                $($crate::cluster::wire::Wire::put(&self.$field, out);)*
            }

            fn take(
                input: &mut bytes::Bytes,
            ) -> Result<Self, $crate::cluster::wire::Malformed> {
                Ok($name { $($field: $crate::cluster::wire::Wire::take(input)?,)* })
            }
        }
    };
    (enum $name:ident { $($number:literal $variant:ident $({ $($field:ident),* $(,)? })? $(($inner:ident))?),* $(,)? }) => {
        impl $crate::cluster::wire::Wire for $name {
            fn put(&self, out: &mut Vec<u8>) {
                match self {
                    $($name::$variant $({ $($field),* })? $(($inner))? => {
                        out.push($number);
                        $($($crate::cluster::wire::Wire::put($field, out);)*)?
                        $($crate::cluster::wire::Wire::put($inner, out);)?
                    })*
                }
            }

            fn take(
                input: &mut bytes::Bytes,
            ) -> Result<Self, $crate::cluster::wire::Malformed> {
                match <u8 as $crate::cluster::wire::Wire>::take(input)? {
                    $($number => {
                        $($(let $field = $crate::cluster::wire::Wire::take(input)?;)*)?
                        $(let $inner = $crate::cluster::wire::Wire::take(input)?;)?
                        Ok($name::$variant $({ $($field),* })? $(($inner))?)
                    })*
                    _ => Err($crate::cluster::wire::Malformed("an unknown variant")),
                }
            }
        }
    };
}
pub(super) use wire;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    type Many = BTreeMap<u64, (String, Option<u16>)>;

    proptest! {
        #[test]
        fn what_is_written_is_read_again(many: Many) {
            prop_assert_eq!(decode::<Many>(encode(&many)), Ok(many));
        }

        #[test]
        fn no_bytes_make_it_panic(mut bytes: Vec<u8>) {
            bytes.insert(0, VERSION);
            let _ = decode::<Many>(bytes.clone().into());
            let _ = decode::<(Slots, Arc<str>)>(bytes.into());
        }
    }

    #[test]
    fn an_oversized_length_is_rejected() {
        let mut malformed = vec![VERSION];
        u64::MAX.put(&mut malformed);
        assert_eq!(
            decode::<Vec<u64>>(malformed.into()),
            Err(Malformed("truncated"))
        );
    }
}
