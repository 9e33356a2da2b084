//! Byte streams: their digests, and adapters for blocking code.

use std::io::{self, BufWriter, ErrorKind, Read, Write};

use aws_lc_rs::digest::{Context, SHA256};
use bytes::{Buf, Bytes};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use quorate_job_queue_formats::files::{Blob, hex};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

/// The size of a read or a write.
pub const CHUNK_BYTES: usize = 256 << 10;

/// The content of a file, or the body of a message.
pub type Chunks = BoxStream<'static, io::Result<Bytes>>;

/// A stream of one chunk.
pub fn once(bytes: impl Into<Bytes>) -> Chunks {
    let bytes = Some(bytes.into()).filter(|bytes| !bytes.is_empty());
    stream::iter(bytes.map(Ok)).boxed()
}

/// Reads a stream into memory.
pub async fn collect(chunks: Chunks) -> io::Result<Vec<u8>> {
    Ok(chunks.try_collect::<Vec<_>>().await?.concat())
}

/// Streams a blocking reader. A slow consumer holds no thread.
pub fn from_reader(reader: impl Read + Send + 'static) -> Chunks {
    stream::try_unfold(reader, |mut reader| async move {
        spawn_blocking(move || {
            let mut chunk = Vec::with_capacity(CHUNK_BYTES);
            (&mut reader)
                .take(CHUNK_BYTES as u64)
                .read_to_end(&mut chunk)?;
            io::Result::Ok((!chunk.is_empty()).then(|| (Bytes::from(chunk), reader)))
        })
        .await?
    })
    .boxed()
}

/// Fails with [`ErrorKind::InvalidData`] unless the content is `expected`. The last chunk is held
/// back until then, so a consumer never gets a complete but wrong file.
pub fn verified(chunks: Chunks, expected: Blob) -> Chunks {
    let start = Some((chunks, Hasher::new(io::sink()), expected));
    stream::try_unfold(start, |state| async move {
        let Some((mut chunks, mut hasher, expected)) = state else {
            return Ok(None);
        };
        let last = match chunks.try_next().await? {
            Some(chunk) => {
                hasher.write_all(&chunk)?;
                if hasher.size < expected.size {
                    return Ok(Some((chunk, Some((chunks, hasher, expected)))));
                }
                // Reading up to the end keeps HTTP/2 from resetting the stream.
                while hasher.size == expected.size
                    && let Some(extra) = chunks.try_next().await?
                {
                    hasher.write_all(&extra)?;
                }
                Some(chunk)
            }
            None => None,
        };
        if hasher.finish() != expected {
            return Err(io::Error::new(
                ErrorKind::InvalidData,
                "the content does not match its SHA-256",
            ));
        }
        Ok(last.map(|chunk| (chunk, None)))
    })
    .boxed()
}

/// Reads a stream to compute its digest and size.
pub async fn digest(mut chunks: Chunks) -> io::Result<Blob> {
    let mut hasher = Hasher::new(io::sink());
    while let Some(chunk) = chunks.try_next().await? {
        hasher.write_all(&chunk)?;
    }
    Ok(hasher.finish())
}

/// A writer that digests what passes through it.
pub struct Hasher<W> {
    inner: W,
    context: Context,
    size: u64,
}

impl<W> Hasher<W> {
    /// Wraps a writer.
    pub fn new(inner: W) -> Self {
        Self {
            inner,
            context: Context::new(&SHA256),
            size: 0,
        }
    }

    /// The digest and the size of what was written.
    pub fn finish(self) -> Blob {
        Blob {
            sha256: hex(self.context.finish().as_ref()),
            size: self.size,
        }
    }
}

impl<W: Write> Write for Hasher<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.context.update(&bytes[..written]);
        self.size += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// Streams what a blocking function writes. Its writes fail once the stream is dropped.
pub(crate) fn from_writer(
    write: impl FnOnce(&mut dyn Write) -> anyhow::Result<()> + Send + 'static,
) -> Chunks {
    let (sender, mut receiver) = mpsc::channel(2);
    spawn_blocking(move || {
        let mut writer = BufWriter::with_capacity(CHUNK_BYTES, ChannelWriter(sender.clone()));
        if let Err(error) = write(&mut writer).and_then(|()| Ok(writer.flush()?)) {
            let _ = sender.blocking_send(Err(io::Error::other(error)));
        }
    });
    stream::poll_fn(move |cx| receiver.poll_recv(cx)).boxed()
}

struct ChannelWriter(mpsc::Sender<io::Result<Bytes>>);

impl Write for ChannelWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(Bytes::copy_from_slice(bytes)));
        sent.map(|()| bytes.len())
            .map_err(|_| ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A blocking reader of the chunks that are sent to it.
pub(crate) struct ChannelReader {
    receiver: mpsc::Receiver<Bytes>,
    chunk: Bytes,
}

impl ChannelReader {
    pub fn new() -> (mpsc::Sender<Bytes>, Self) {
        let (sender, receiver) = mpsc::channel(16);
        (
            sender,
            Self {
                receiver,
                chunk: Bytes::new(),
            },
        )
    }
}

impl Read for ChannelReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty()
            && let Some(chunk) = self.receiver.blocking_recv()
        {
            self.chunk = chunk;
        }
        (&mut self.chunk).reader().read(buffer)
    }
}
