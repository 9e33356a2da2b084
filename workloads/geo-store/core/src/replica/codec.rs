//! Varints and length-prefixed bytes. Decoding accepts only the shortest form, and never reads or allocates beyond its input.

use bytes::Bytes;

use crate::causal::{Actor, Dot};

/// Appends an unsigned LEB128 varint.
pub fn put_varint(out: &mut Vec<u8>, value: impl Into<u128>) {
    let mut value = value.into();
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Appends a zigzag varint.
pub fn put_signed(out: &mut Vec<u8>, value: i128) {
    put_varint(out, ((value << 1) ^ (value >> 127)) as u128);
}

pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

pub fn put_dot(out: &mut Vec<u8>, dot: Dot) {
    out.extend_from_slice(&dot.actor.to_be_bytes());
    put_varint(out, dot.seq);
}

/// A position in encoded data. Every method returns `None` if the data is malformed.
pub struct Decoder<'a> {
    rest: &'a [u8],
}

impl<'a> Decoder<'a> {
    pub fn new(rest: &'a [u8]) -> Self {
        Self { rest }
    }

    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    pub fn byte(&mut self) -> Option<u8> {
        self.rest.split_off_first().copied()
    }

    pub fn varint<T: TryFrom<u128>>(&mut self) -> Option<T> {
        // Nine bytes cannot overflow 64 bits, whose arithmetic is much faster.
        let mut value = 0;
        for (at, &byte) in self.rest.iter().take(9).enumerate() {
            value |= u64::from(byte & 0x7f) << (7 * at);
            if byte < 0x80 {
                self.rest = &self.rest[at + 1..];
                return T::try_from(u128::from(value))
                    .ok()
                    .filter(|_| byte > 0 || at == 0);
            }
        }
        self.long_varint()
    }

    #[cold]
    fn long_varint<T: TryFrom<u128>>(&mut self) -> Option<T> {
        let mut value = 0;
        for shift in (0..128).step_by(7) {
            let byte = self.byte()?;
            let bits = u128::from(byte & 0x7f);
            if bits << shift >> shift != bits || (byte == 0 && shift > 0) {
                return None;
            }
            value |= bits << shift;
            if byte < 0x80 {
                return T::try_from(value).ok();
            }
        }
        None
    }

    pub fn signed(&mut self) -> Option<i128> {
        let value: u128 = self.varint()?;
        Some((value >> 1) as i128 ^ -((value & 1) as i128))
    }

    pub fn slice(&mut self) -> Option<&'a [u8]> {
        let length: usize = self.varint()?;
        self.rest.split_off(..length)
    }

    /// Like [`Decoder::slice`], but shares the memory of `source`, which must be the decoder's input.
    pub fn bytes(&mut self, source: &Bytes) -> Option<Bytes> {
        Some(source.slice_ref(self.slice()?))
    }

    /// A dot. Its sequence number is positive, and small enough that counting on from it cannot overflow.
    pub fn dot(&mut self) -> Option<Dot> {
        let actor = Actor::from_be_bytes(self.rest.split_off(..8)?.try_into().ok()?);
        let seq = self.varint()?;
        (1..1 << 63).contains(&seq).then_some(Dot { actor, seq })
    }
}
