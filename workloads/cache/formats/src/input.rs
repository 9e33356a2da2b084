//! Reads RDB's primitives, lengths and strings, within a memory limit.

use std::io::Read;

use crate::error::{RdbError, Result};
use crate::lzf;

/// The memory of a decoded element besides its bytes.
const ELEMENT_OVERHEAD: u64 = 32;
/// What is allocated for a string before its bytes have arrived.
const MAX_PREALLOCATED_BYTES: u64 = 64 << 10;

pub(crate) struct Input<'a> {
    reader: &'a mut dyn Read,
    remaining_memory: u64,
}

impl<'a> Input<'a> {
    pub fn new(reader: &'a mut dyn Read, max_bytes: usize) -> Self {
        Self {
            reader,
            remaining_memory: max_bytes as u64,
        }
    }

    /// Counts an element of this length against the memory limit.
    pub fn charge(&mut self, length: u64) -> Result<()> {
        let cost = length.saturating_add(ELEMENT_OVERHEAD);
        let remaining = self.remaining_memory.checked_sub(cost);
        self.remaining_memory = remaining.ok_or(RdbError::TooLarge)?;
        Ok(())
    }

    pub fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let mut bytes = [0; N];
        self.reader.read_exact(&mut bytes)?;
        Ok(bytes)
    }

    pub fn byte(&mut self) -> Result<u8> {
        self.array().map(u8::from_le_bytes)
    }

    /// A Unix time. One before 1970 reads as 0.
    pub fn millis(&mut self) -> Result<u64> {
        Ok(i64::from_le_bytes(self.array()?).max(0).unsigned_abs())
    }

    pub fn length(&mut self) -> Result<u64> {
        let first = self.byte()?;
        self.length_after(first)
    }

    pub fn skip_lengths(&mut self, count: usize) -> Result<()> {
        (0..count).try_for_each(|_| self.length().map(drop))
    }

    fn length_after(&mut self, first: u8) -> Result<u64> {
        Ok(match first {
            0..0x40 => first.into(),
            0x40..0x80 => u16::from_be_bytes([first & 0x3f, self.byte()?]).into(),
            0x80 => u32::from_be_bytes(self.array()?).into(),
            0x81 => u64::from_be_bytes(self.array()?),
            _ => return Err(RdbError::Invalid("length")),
        })
    }

    pub fn bytes(&mut self, length: u64) -> Result<Vec<u8>> {
        self.charge(length)?;
        let mut bytes = Vec::new();
        while let missing @ 1.. = length - bytes.len() as u64 {
            let start = bytes.len();
            bytes.resize(start + missing.min(MAX_PREALLOCATED_BYTES) as usize, 0);
            self.reader.read_exact(&mut bytes[start..])?;
        }
        Ok(bytes)
    }

    pub fn string(&mut self) -> Result<Vec<u8>> {
        match self.byte()? {
            first @ 0xc0..=0xc2 => Ok(decimal(&self.bytes(1 << (first & 3))?)),
            0xc3 => {
                let compressed = self.length()?;
                let length = self.length()?;
                self.charge(length)?;
                lzf::decompress(&self.bytes(compressed)?, length as usize)
                    .ok_or(RdbError::Invalid("compressed string"))
            }
            first => {
                let length = self.length_after(first)?;
                self.bytes(length)
            }
        }
    }

    /// Reads a count, and as many items. `read` must charge for what it returns.
    pub fn sequence<T>(&mut self, mut read: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = Vec::new();
        for _ in 0..self.length()? {
            items.push(read(self)?);
        }
        Ok(items)
    }

    /// Reads a ziplist or a listpack. Both start with their size, have their number of elements at
    /// the end of the header, and end with 0xff.
    pub fn packed(
        &mut self,
        header_bytes: usize,
        next: fn(&mut &[u8]) -> Option<Vec<u8>>,
    ) -> Result<Vec<Vec<u8>>> {
        let invalid = || RdbError::Invalid("ziplist or listpack");
        let bytes = self.string()?;
        let (header, mut rest) = bytes.split_at_checked(header_bytes).ok_or_else(invalid)?;
        let mut elements = Vec::new();
        while rest != [0xff] {
            // The element's bytes were charged with the string.
            self.charge(0)?;
            elements.push(next(&mut rest).ok_or_else(invalid)?);
        }
        let is_consistent = header.starts_with(&(bytes.len() as u32).to_le_bytes())
            && [elements.len() as u16, u16::MAX]
                .iter()
                .any(|count| header.ends_with(&count.to_le_bytes()));
        is_consistent.then_some(elements).ok_or_else(invalid)
    }
}

/// The digits of a signed little-endian integer of 1 to 8 bytes.
pub(crate) fn decimal(bytes: &[u8]) -> Vec<u8> {
    let mut wide = [0; 8];
    let padding = wide.len() - bytes.len();
    wide[padding..].copy_from_slice(bytes);
    (i64::from_le_bytes(wide) >> (8 * padding))
        .to_string()
        .into()
}

pub(crate) fn parse<T: std::str::FromStr>(digits: &[u8]) -> Result<T> {
    let number = str::from_utf8(digits).ok().and_then(|it| it.parse().ok());
    number.ok_or(RdbError::Invalid("number"))
}

/// Fails if a name occurs twice.
pub(crate) fn check_distinct<'a>(names: impl Iterator<Item = &'a Vec<u8>>) -> Result<()> {
    let mut names = Vec::from_iter(names);
    names.sort_unstable();
    crate::error::check(names.is_sorted_by(|a, b| a < b), "duplicate element")
}
