//! One RESP2 connection.

use std::io::{self, ErrorKind};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bytes::BytesMut;
use quorate_resp::frame::{Frame, Scanner};
use quorate_resp::{Request, Version};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::reply::Reply;

/// Longer than any reply from a healthy member takes.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
const READ_BYTES: usize = 64 << 10;

/// A connection with its queued commands. After a timeout or a failed pipeline, replies may still
/// be in flight, so open a new one. A failure of the stream is an [`io::Error`].
pub struct Connection<S = TcpStream> {
    stream: S,
    read_timeout: Option<Duration>,
    output: Vec<u8>,
    queued: usize,
    input: BytesMut,
}

impl Connection {
    /// Connects to a server.
    pub async fn open(address: &str) -> Result<Self> {
        let stream = timeout(REPLY_TIMEOUT, TcpStream::connect(address)).await;
        let stream = stream.map_err(Into::into).flatten();
        let stream = stream.with_context(|| format!("cannot connect to {address}"))?;
        stream.set_nodelay(true)?;
        Ok(Self::new(stream))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    /// Uses an open stream, such as a port-forward.
    pub fn new(stream: S) -> Self {
        Self {
            stream,
            read_timeout: None,
            output: Vec::new(),
            queued: 0,
            input: BytesMut::new(),
        }
    }

    /// Fails a pipeline if the server sends nothing for this long.
    pub fn with_read_timeout(mut self, limit: Duration) -> Self {
        self.read_timeout = Some(limit);
        self
    }

    /// The stream, for a protocol that follows the commands, such as replication.
    pub fn into_stream(self) -> S {
        self.stream
    }

    /// Queues a command.
    pub fn push(&mut self, arguments: &[&[u8]]) {
        encode(arguments, &mut self.output);
        self.queued += 1;
    }

    /// Queues a command that is already built.
    pub fn push_request(&mut self, request: &Request) {
        self.push(&Vec::from_iter(request.args().iter()));
    }

    /// Sends the queued commands and returns their replies without copying. A null reply is empty.
    /// An error reply or an array fails the call.
    pub async fn flush(&mut self) -> Result<Vec<&[u8]>> {
        self.flush_frames().await?.into_iter().map(scalar).collect()
    }

    /// Like [`Self::flush`], but returns replies of any type, including errors.
    pub async fn flush_frames(&mut self) -> Result<Vec<Frame<'_>>> {
        let count = std::mem::take(&mut self.queued);
        let mut output = std::mem::take(&mut self.output);
        let input = &mut self.input;
        input.clear();
        let read_timeout = self.read_timeout;
        // A server stops reading while its replies are not read, so both run at once.
        let (mut reader, mut writer) = tokio::io::split(&mut self.stream);
        let write = async {
            writer.write_all(&output).await?;
            writer.flush().await?;
            anyhow::Ok(())
        };
        let read = async {
            let mut ranges = Vec::with_capacity(count);
            let mut scanner = Scanner::default();
            let mut start = 0;
            while ranges.len() < count {
                if let Some(length) = scanner.scan(&input[start..])? {
                    ranges.push(start..start + length);
                    start += length;
                } else {
                    read_more(&mut reader, input, read_timeout).await?;
                }
            }
            anyhow::Ok(ranges)
        };
        let ((), ranges) = tokio::try_join!(write, read)?;
        output.clear();
        self.output = output;
        let frames = ranges.into_iter().map(|it| Frame::new(&self.input[it]));
        Ok(frames.collect())
    }

    /// Like [`Self::flush_frames`], but copies the replies. It frees the buffers, which a large
    /// value may have grown.
    pub async fn flush_replies(&mut self) -> Result<Vec<Reply>> {
        let frames = self.flush_frames().await?;
        let replies = frames.into_iter().map(|it| Reply::decode(it, 0)).collect();
        self.input = BytesMut::new();
        self.output = Vec::new();
        replies
    }

    /// Sends one command, and waits up to a second for its reply. An error reply fails the call.
    pub async fn call(&mut self, arguments: &[&str]) -> Result<Reply> {
        assert_eq!(self.queued, 0, "queued commands must be flushed first");
        self.push(&Vec::from_iter(arguments.iter().map(|it| it.as_bytes())));
        let frames = timeout(REPLY_TIMEOUT, self.flush_frames()).await??;
        Reply::decode(frames[0], 0)?.checked()
    }

    /// Reads counters. A missing one is 0.
    pub async fn counters(&mut self, keys: &[&str]) -> Result<Vec<u64>> {
        for key in keys {
            self.push(&[b"GET", key.as_bytes()]);
        }
        let number = |reply: &[u8]| match reply {
            [] => Ok(0),
            digits => Ok(str::from_utf8(digits)?.parse()?),
        };
        self.flush().await?.into_iter().map(number).collect()
    }
}

/// Appends a command in RESP.
pub fn encode(arguments: &[&[u8]], out: &mut Vec<u8>) {
    let mut writer = quorate_resp::Reply::new(out, Version::Resp2);
    writer.array(arguments.len());
    arguments.iter().for_each(|it| writer.bulk(it));
}

/// Appends at least one byte of the stream to `input`.
pub async fn read_more(
    stream: &mut (impl AsyncRead + Unpin),
    input: &mut BytesMut,
    limit: Option<Duration>,
) -> io::Result<()> {
    input.reserve(READ_BYTES);
    let read = stream.read_buf(input);
    let count = match limit {
        Some(limit) => timeout(limit, read)
            .await
            .map_err(|_| io::Error::new(ErrorKind::TimedOut, "the connection timed out"))??,
        None => read.await?,
    };
    if count == 0 {
        let message = "the connection was closed";
        return Err(io::Error::new(ErrorKind::UnexpectedEof, message));
    }
    Ok(())
}

fn scalar(frame: Frame<'_>) -> Result<&[u8]> {
    match frame.kind() {
        _ if frame.is_null() => Ok(&[]),
        b'-' => bail!("{}", String::from_utf8_lossy(frame.content())),
        b'+' | b':' | b'$' => Ok(frame.content()),
        _ => bail!("expected a scalar: {}", frame.header.escape_ascii()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_pipeline_returns_its_replies_in_order() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let mut client = Connection::open(&address).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        server
            .write_all(b"$2\r\n12\r\n$-1\r\n:3\r\n")
            .await
            .unwrap();
        assert_eq!(client.counters(&["a", "b", "c"]).await.unwrap(), [12, 0, 3]);
    }

    #[tokio::test]
    async fn a_pipeline_may_exceed_the_buffers_in_both_directions() {
        let (near, far) = tokio::io::duplex(64);
        tokio::spawn(async move {
            let (mut reader, mut writer) = tokio::io::split(far);
            tokio::io::copy(&mut reader, &mut writer).await
        });
        let mut client = Connection::new(near);
        (0..100).for_each(|_| client.push(&[b"\xff\r\n"]));
        let replies = timeout(Duration::from_secs(30), client.flush_replies()).await;
        let echo = Reply::Array(vec![Reply::Scalar(b"\xff\r\n".to_vec())]);
        assert_eq!(replies.unwrap().unwrap(), vec![echo; 100]);
    }
}
