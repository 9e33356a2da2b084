//! Writes responses with vectored writes, so that a fetch response with its headers and records
//! takes one system call and no copy in the broker.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncWrite, AsyncWriteExt};

/// Other connections run after this many bytes. A fast consumer's socket never blocks, so it would
/// hold the event loop for its whole response.
const YIELD_BYTES: usize = 1 << 20;
/// Limit on the chunks of one write.
const MAX_SLICES: usize = 64;

/// Writes and flushes the chunks, and frees each once it is written. Returns their total size.
pub async fn write_chunks(
    writer: &mut (impl AsyncWrite + Unpin),
    chunks: impl Iterator<Item = Bytes>,
) -> io::Result<usize> {
    let mut chunks: VecDeque<Bytes> = chunks.filter(|chunk| !chunk.is_empty()).collect();
    let mut total = 0;
    let mut yield_at = YIELD_BYTES;
    while !chunks.is_empty() {
        if total == yield_at {
            yield_at += YIELD_BYTES;
            tokio::task::yield_now().await;
        }
        let mut written = writer
            .write_vectored(&slices(&chunks, yield_at - total))
            .await?;
        if written == 0 {
            return Err(ErrorKind::WriteZero.into());
        }
        total += written;
        while let Some(chunk) = chunks.pop_front_if(|chunk| chunk.len() <= written) {
            written -= chunk.len();
        }
        if let Some(partial) = chunks.front_mut() {
            partial.advance(written);
        }
    }
    writer.flush().await?;
    Ok(total)
}

/// The start of the chunks, up to `room` bytes.
fn slices(chunks: &VecDeque<Bytes>, mut room: usize) -> Vec<IoSlice<'_>> {
    let mut slices = Vec::new();
    for chunk in chunks.iter().take(MAX_SLICES) {
        let length = chunk.len().min(room);
        slices.push(IoSlice::new(&chunk[..length]));
        room -= length;
        if room == 0 {
            break;
        }
    }
    slices
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, duplex};

    use super::*;

    #[tokio::test]
    async fn partial_writes_keep_every_byte_in_order() -> io::Result<()> {
        let sizes = (0..3 * MAX_SLICES).chain([2 * YIELD_BYTES, 0, 5, 0]);
        let chunks: Vec<Bytes> = sizes
            .map(|size| (0..size).map(|at| (at % 251) as u8).collect())
            .collect();
        let expected = chunks.concat();
        for capacity in [1000, 4 * YIELD_BYTES] {
            let (mut near, mut far) = duplex(capacity);
            let unsent = chunks.iter().cloned();
            let write = async move { write_chunks(&mut near, unsent).await };
            let mut received = Vec::new();
            let (written, _) = tokio::try_join!(write, far.read_to_end(&mut received))?;
            assert_eq!(written, expected.len());
            assert!(received == expected, "a buffer of {capacity} bytes");
        }
        Ok(())
    }
}
