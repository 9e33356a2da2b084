//! Decompression of gzip, snappy, lz4 and zstd Kafka record batches. Brokers store batches as received, and decompress only to
//! inspect records.

use std::io::{Cursor, Read};

use flate2::read::MultiGzDecoder;
use lz4_flex::frame::FrameDecoder;
use ruzstd::decoding::StreamingDecoder;

const SNAPPY: i16 = 2;
/// The magic of snappy-java's framing, which has length-prefixed blocks. Other clients send one raw block.
const SNAPPY_JAVA: &[u8] = b"\x82SNAPPY\0";
/// The size of the magic and the two version fields after it.
const SNAPPY_HEADER_BYTES: usize = 16;

/// Decompresses records. Returns `None` for an unknown codec, malformed data, or output above the limit.
pub fn decompress(codec: i16, bytes: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
    match codec {
        SNAPPY => snappy(bytes, max_bytes),
        _ => read(decoder(codec, bytes, max_bytes)?, max_bytes),
    }
}

/// The decompressed records as a stream. Only snappy, which has none, is held to `max_bytes`.
pub fn decoder(codec: i16, bytes: &[u8], max_bytes: usize) -> Option<Box<dyn Read + '_>> {
    Some(match codec {
        1 => Box::new(MultiGzDecoder::new(bytes)),
        SNAPPY => Box::new(Cursor::new(snappy(bytes, max_bytes)?)),
        3 => Box::new(FrameDecoder::new(bytes)),
        4 => Box::new(StreamingDecoder::new(bytes).ok()?),
        _ => return None,
    })
}

fn read(reader: impl Read, max_bytes: usize) -> Option<Vec<u8>> {
    let mut unpacked = Vec::new();
    let read = reader.take(max_bytes as u64 + 1).read_to_end(&mut unpacked);
    read.ok().filter(|length| *length <= max_bytes)?;
    Some(unpacked)
}

fn snappy(bytes: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
    if !bytes.starts_with(SNAPPY_JAVA) {
        return snappy_block(bytes, max_bytes);
    }
    let (mut rest, mut unpacked) = (bytes.get(SNAPPY_HEADER_BYTES..)?, Vec::new());
    while !rest.is_empty() {
        let (length, after) = rest.split_first_chunk()?;
        let (own, after) = after.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        unpacked.extend(snappy_block(own, max_bytes - unpacked.len())?);
        rest = after;
    }
    Some(unpacked)
}

fn snappy_block(bytes: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
    // The decoder allocates the declared length up front, so check it first.
    snap::raw::decompress_len(bytes)
        .ok()
        .filter(|length| *length <= max_bytes)?;
    snap::raw::Decoder::new().decompress_vec(bytes).ok()
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::sync::LazyLock;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use lz4_flex::frame::FrameEncoder;
    use proptest::prelude::*;
    use proptest::sample::Index;
    use ruzstd::encoding::{CompressionLevel, compress_to_vec};

    use super::*;

    fn compress_with_all_codecs(content: &[u8]) -> Vec<(i16, Vec<u8>)> {
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(content).unwrap();
        let mut lz4 = FrameEncoder::new(Vec::new());
        lz4.write_all(content).unwrap();
        let piece = |bytes: &[u8]| snap::raw::Encoder::new().compress_vec(bytes).unwrap();
        let mut java = [SNAPPY_JAVA, &[0, 0, 0, 1, 0, 0, 0, 1]].concat();
        for some in content.chunks(1000) {
            let own = piece(some);
            java.extend((own.len() as u32).to_be_bytes());
            java.extend(own);
        }
        vec![
            (1, gzip.finish().unwrap()),
            (2, piece(content)),
            (2, java),
            (3, lz4.finish().unwrap()),
            (4, compress_to_vec(content, CompressionLevel::Fastest)),
        ]
    }

    fn content() -> Vec<u8> {
        let mut rng = fastrand::Rng::with_seed(5);
        (0..5000).map(|_| rng.u8(b'a'..b'd')).collect()
    }

    #[test]
    fn decompression_respects_the_size_limit() {
        let content = content();
        for (codec, bytes) in compress_with_all_codecs(&content) {
            assert_eq!(
                decompress(codec, &bytes, 5000).as_deref(),
                Some(&content[..])
            );
            assert_eq!(decompress(codec, &bytes, 4999), None, "{codec}");
        }
        assert_eq!(decompress(5, &content, 5000), None);
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(
            damage in prop::collection::vec((any::<Index>(), any::<u8>()), 1..4),
            end: Index,
        ) {
            static PACKED: LazyLock<Vec<(i16, Vec<u8>)>> = LazyLock::new(|| compress_with_all_codecs(&content()));
            for (codec, mut bytes) in PACKED.clone() {
                for (at, byte) in &damage {
                    let at = at.index(bytes.len());
                    bytes[at] = *byte;
                }
                bytes.truncate(end.index(bytes.len()) + 1);
                let unpacked = decompress(codec, &bytes, 5000);
                prop_assert!(unpacked.is_none_or(|bytes| bytes.len() <= 5000));
            }
        }
    }
}
