//! The encoding of a part's data. Integers are little-endian and have 4 bytes.
//!
//! ```text
//! block   = length(content) crc32(content) content
//! content = length(records) lz4(records)
//! record  = length(key) key length(value) value
//! ```

use anyhow::{Context, Result, ensure};
use bytes::{Buf, BufMut, Bytes, BytesMut};

/// A block is closed beyond this size.
pub(crate) const BLOCK_BYTES: usize = 256 << 10;
/// Above the largest record of any kind. It bounds the memory that a corrupt length can claim.
const MAX_BLOCK_BYTES: usize = 64 << 20;
const HEADER_BYTES: usize = 8;

pub(crate) fn put_record(records: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    for field in [key, value] {
        records.put_u32_le(field.len() as u32);
        records.put_slice(field);
    }
}

pub(crate) fn encode(records: &[u8]) -> Bytes {
    let content = lz4_flex::block::compress_prepend_size(records);
    let header = [content.len() as u32, crc32fast::hash(&content)].map(u32::to_le_bytes);
    [header.as_flattened(), &content].concat().into()
}

/// Removes the first block from `input`, and returns its records. `None` if the block is not complete yet.
pub(crate) fn decode(input: &mut BytesMut) -> Result<Option<Vec<(Bytes, Bytes)>>> {
    let Some(mut header) = input.get(..HEADER_BYTES) else {
        return Ok(None);
    };
    let (length, crc) = (header.get_u32_le() as usize, header.get_u32_le());
    ensure!(length <= MAX_BLOCK_BYTES, "a block has an invalid length");
    if input.len() < HEADER_BYTES + length {
        return Ok(None);
    }
    input.advance(HEADER_BYTES);
    let mut content = input.split_to(length);
    ensure!(
        crc32fast::hash(&content) == crc,
        "a block fails its checksum"
    );
    let length = content.try_get_u32_le()? as usize;
    ensure!(length <= MAX_BLOCK_BYTES, "a block has an invalid length");
    let mut rest = Bytes::from(lz4_flex::block::decompress(&content, length)?);
    let mut records = Vec::new();
    while !rest.is_empty() {
        records.push(
            field(&mut rest)
                .zip(field(&mut rest))
                .context("a block ends inside a record")?,
        );
    }
    Ok(Some(records))
}

fn field(rest: &mut Bytes) -> Option<Bytes> {
    let length = rest.try_get_u32_le().ok()? as usize;
    (length <= rest.len()).then(|| rest.split_to(length))
}
