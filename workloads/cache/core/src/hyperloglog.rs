//! HyperLogLog in Redis's string format, so that `GET` and `SET` move one between the two servers.
//!
//! A 16-byte header has `HYLL`, the encoding and a cached count. The dense encoding has 16,384 registers of 6 bits. The sparse one
//! has runs: `00nnnnnn` and `01nnnnnn nnnnnnnn` are n + 1 zeros, and `1vvvvvnn` is n + 1 registers of the value v + 1.

use std::borrow::Cow;
use std::ops::Range;

use quorate_resp::hyperloglog::{REGISTERS, estimate, position};

pub(crate) const HEADER_BYTES: usize = 16;
/// Little-endian. Its highest bit marks it as outdated.
pub(crate) const CACHED_COUNT: Range<usize> = 8..HEADER_BYTES;
const ENCODING: usize = 4;
const DENSE_BYTES: usize = HEADER_BYTES + REGISTERS * 6 / 8;
/// Redis's `hll-sparse-max-bytes`.
const MAX_SPARSE_BYTES: usize = 3000;
const MAX_SPARSE_VALUE: u8 = 32;
/// Sparse, with an outdated count and one run of zeros.
pub(crate) const EMPTY: &[u8] = b"HYLL\x01\0\0\0\0\0\0\0\0\0\0\x80\x7f\xff";
const CORRUPT: &str = "INVALIDOBJ Corrupted HLL object detected";

/// An error is a Redis error line.
type Result<T> = std::result::Result<T, &'static str>;

/// An encoded HyperLogLog, which is copied when it first changes.
pub(crate) struct HyperLogLog<'a>(pub Cow<'a, [u8]>);

impl<'a> HyperLogLog<'a> {
    pub fn open(bytes: &'a [u8]) -> Result<Self> {
        match (bytes.strip_prefix(b"HYLL"), bytes.len()) {
            (Some([0, ..]), DENSE_BYTES) | (Some([1, ..]), HEADER_BYTES..) => {
                Ok(Self(bytes.into()))
            }
            _ => Err("WRONGTYPE Key is not a valid HyperLogLog string value."),
        }
    }

    pub fn cached_count(&self) -> Option<i64> {
        Some(i64::from_le_bytes(self.0[CACHED_COUNT].try_into().ok()?)).filter(|count| *count >= 0)
    }

    fn change(&mut self) -> &mut Vec<u8> {
        let bytes = self.0.to_mut();
        bytes[HEADER_BYTES - 1] |= 0x80;
        bytes
    }

    pub fn add(&mut self, element: &[u8]) -> Result<()> {
        let (index, rank) = position(element);
        if self.0[ENCODING] == 1 {
            if rank <= MAX_SPARSE_VALUE && self.0.len() < MAX_SPARSE_BYTES {
                return self.raise_sparse(index, rank);
            }
            let mut registers = Registers::default();
            registers.merge(self)?;
            if registers.0[index] >= rank {
                return Ok(());
            }
            self.0 = registers.encode_dense().into();
        }
        let at = HEADER_BYTES + index / 4 * 3;
        let mut four = unpack(&self.0[at..]);
        if four[index % 4] < rank {
            four[index % 4] = rank;
            self.change()[at..at + 3].copy_from_slice(&pack(&four));
        }
        Ok(())
    }

    fn raise_sparse(&mut self, index: usize, rank: u8) -> Result<()> {
        let (mut at, mut first) = (HEADER_BYTES, 0);
        loop {
            let (value, count, bytes) = read_run(&self.0[at..])?;
            if index < first + count {
                if value < rank {
                    let mut runs = Vec::new();
                    write_run(&mut runs, value, index - first);
                    write_run(&mut runs, rank, 1);
                    write_run(&mut runs, value, first + count - index - 1);
                    self.change().splice(at..at + bytes, runs);
                }
                return Ok(());
            }
            (at, first) = (at + bytes, first + count);
        }
    }
}

/// The decoded registers.
pub(crate) struct Registers([u8; REGISTERS]);

impl Default for Registers {
    fn default() -> Self {
        Self([0; REGISTERS])
    }
}

impl Registers {
    pub fn merge(&mut self, other: &HyperLogLog<'_>) -> Result<()> {
        let (mut input, mut rest) = (&other.0[HEADER_BYTES..], &mut self.0[..]);
        if other.0[ENCODING] == 0 {
            for (own, packed) in rest
                .as_chunks_mut::<4>()
                .0
                .iter_mut()
                .zip(input.as_chunks::<3>().0)
            {
                let [a, b, c, d] = unpack(packed);
                *own = [own[0].max(a), own[1].max(b), own[2].max(c), own[3].max(d)];
            }
            return Ok(());
        }
        while !input.is_empty() || !rest.is_empty() {
            let (value, count, bytes) = read_run(input)?;
            let run = rest.split_off_mut(..count).ok_or(CORRUPT)?;
            if value > 0 {
                run.iter_mut().for_each(|own| *own = value.max(*own));
            }
            input = &input[bytes..];
        }
        Ok(())
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut out = EMPTY[..HEADER_BYTES].to_vec();
        for run in self.0.chunk_by(u8::eq) {
            if run[0] > MAX_SPARSE_VALUE || out.len() >= MAX_SPARSE_BYTES {
                return self.encode_dense();
            }
            write_run(&mut out, run[0], run.len());
        }
        out
    }

    fn encode_dense(&self) -> Vec<u8> {
        let mut out = EMPTY[..HEADER_BYTES].to_vec();
        out[ENCODING] = 0;
        out.extend(self.0.as_chunks().0.iter().flat_map(pack));
        out
    }

    pub fn count(&self) -> i64 {
        estimate(&self.0).min(i64::MAX as u64) as i64
    }
}

/// The four registers in three bytes.
#[inline]
fn unpack(bytes: &[u8]) -> [u8; 4] {
    let (a, b, c) = (bytes[0], bytes[1], bytes[2]);
    [
        a & 63,
        (a >> 6 | b << 2) & 63,
        (b >> 4 | c << 4) & 63,
        c >> 2,
    ]
}

fn pack([a, b, c, d]: &[u8; 4]) -> [u8; 3] {
    [a | b << 6, b >> 2 | c << 4, c >> 4 | d << 2]
}

/// The first run's value, its number of registers and its encoded length.
#[inline]
fn read_run(bytes: &[u8]) -> Result<(u8, usize, usize)> {
    match *bytes {
        [code @ ..0x40, ..] => Ok((0, usize::from(code) + 1, 1)),
        [code @ 0x80..=0xff, ..] => Ok(((code >> 2 & 31) + 1, usize::from(code & 3) + 1, 1)),
        [high, low, ..] => Ok((0, usize::from(u16::from_be_bytes([high & 63, low])) + 1, 2)),
        _ => Err(CORRUPT),
    }
}

fn write_run(out: &mut Vec<u8>, value: u8, count: usize) {
    match (value, count) {
        (0, 1..=64) => out.push(count as u8 - 1),
        (0, 65..) => out.extend((0x4000 | (count as u16 - 1)).to_be_bytes()),
        _ => out.extend(
            (0..count)
                .rev()
                .step_by(4)
                .map(|more| 0x80 | (value - 1) << 2 | more.min(3) as u8),
        ),
    }
}
