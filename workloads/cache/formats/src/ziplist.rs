//! Ziplists, the encoding of small collections before Redis 7.0.

use crate::error::Result;
use crate::input::{Input, decimal};

const HEADER_BYTES: usize = 10;

pub(crate) fn read(input: &mut Input<'_>) -> Result<Vec<Vec<u8>>> {
    input.packed(HEADER_BYTES, next_element)
}

fn next_element(rest: &mut &[u8]) -> Option<Vec<u8>> {
    // The length of the previous element, which only backward iteration needs.
    if *rest.split_off_first()? == 0xfe {
        rest.split_off(..4)?;
    }
    let first = *rest.split_off_first()?;
    let length = match first {
        0..0x40 => first.into(),
        0x40..0x80 => u16::from_be_bytes([first & 0x3f, *rest.split_off_first()?]).into(),
        0x80 => u32::from_be_bytes(rest.split_off(..4)?.try_into().ok()?) as usize,
        0xf1..=0xfd => return Some(decimal(&[first - 0xf1])),
        0xfe => return rest.split_off(..1).map(decimal),
        0xc0 => return rest.split_off(..2).map(decimal),
        0xf0 => return rest.split_off(..3).map(decimal),
        0xd0 => return rest.split_off(..4).map(decimal),
        0xe0 => return rest.split_off(..8).map(decimal),
        _ => return None,
    };
    rest.split_off(..length).map(Vec::from)
}
