//! Listpacks, the encoding of stream nodes, and of small collections since Redis 7.0.

use crate::error::Result;
use crate::input::{Input, decimal};

const HEADER_BYTES: usize = 6;

pub(crate) fn read(input: &mut Input<'_>) -> Result<Vec<Vec<u8>>> {
    input.packed(HEADER_BYTES, next_element)
}

fn next_element(rest: &mut &[u8]) -> Option<Vec<u8>> {
    let before = rest.len();
    let first = *rest.split_off_first()?;
    let element = match first {
        0..0x80 => decimal(&[first]),
        0x80..0xc0 => rest.split_off(..usize::from(first & 0x3f))?.to_vec(),
        0xc0..0xe0 => {
            let thirteen_bits = i16::from_be_bytes([first, *rest.split_off_first()?]) << 3 >> 3;
            decimal(&thirteen_bits.to_le_bytes())
        }
        0xe0..0xf0 => {
            let length = u16::from_be_bytes([first & 0x0f, *rest.split_off_first()?]);
            rest.split_off(..usize::from(length))?.to_vec()
        }
        0xf0 => {
            let length = u32::from_le_bytes(rest.split_off(..4)?.try_into().ok()?);
            rest.split_off(..length as usize)?.to_vec()
        }
        0xf1..=0xf3 => decimal(rest.split_off(..usize::from(first - 0xf1) + 2)?),
        0xf4 => decimal(rest.split_off(..8)?),
        _ => return None,
    };
    // Redis 7.0 pads lengths such as 16383 with a leading zero. Redis 8.8 and Valkey 9.1 do not.
    let padding = usize::from(*rest.first()? == 0);
    rest.split_off(..padding + seven_bit_digits(before - rest.len()))?;
    Some(element)
}

fn seven_bit_digits(length: usize) -> usize {
    length.ilog2() as usize / 7 + 1
}

/// Builds a listpack.
pub(crate) struct Listpack {
    bytes: Vec<u8>,
    count: u16,
}

impl Listpack {
    pub fn new() -> Self {
        Self {
            bytes: vec![0; HEADER_BYTES],
            count: 0,
        }
    }

    pub fn integer(&mut self, number: i64) {
        if (0..0x80).contains(&number) {
            self.push(&[number as u8], &[]);
        } else if let Ok(number) = i32::try_from(number) {
            self.push(&[0xf3], &number.to_le_bytes());
        } else {
            self.push(&[0xf4], &number.to_le_bytes());
        }
    }

    pub fn string(&mut self, string: &[u8]) {
        let [a, b, c, d] = (string.len() as u32).to_le_bytes();
        match string.len() {
            0..0x40 => self.push(&[0x80 | a], string),
            0x40..0x1000 => self.push(&[0xe0 | b, a], string),
            _ => self.push(&[0xf0, a, b, c, d], string),
        }
    }

    /// An element ends with its own length, for backward iteration.
    fn push(&mut self, encoding: &[u8], data: &[u8]) {
        self.bytes.extend_from_slice(encoding);
        self.bytes.extend_from_slice(data);
        let length = encoding.len() + data.len();
        let digits = seven_bit_digits(length);
        for at in (0..digits).rev() {
            let continues = u8::from(at + 1 < digits) << 7;
            self.bytes
                .push((length >> (7 * at)) as u8 & 0x7f | continues);
        }
        // The largest count means that it is unknown.
        self.count = self.count.saturating_add(1);
    }

    pub fn finish(mut self) -> Vec<u8> {
        self.bytes.push(0xff);
        let size = self.bytes.len() as u32;
        self.bytes[..4].copy_from_slice(&size.to_le_bytes());
        self.bytes[4..HEADER_BYTES].copy_from_slice(&self.count.to_le_bytes());
        self.bytes
    }
}
