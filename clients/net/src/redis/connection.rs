//! One RESP2 connection.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quorate_resp::Version;
use quorate_resp::frame::{Frame, Scanner};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Longer than any reply from a healthy member takes.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// A RESP reply. Error replies become `Err`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// A null string or array.
    Null,
    /// A simple or bulk string.
    Text(String),
    Integer(i64),
    /// An array.
    List(Vec<Reply>),
}

impl Reply {
    fn of(frame: Frame<'_>) -> Result<Self> {
        Ok(match frame.kind() {
            _ if frame.is_null() => Self::Null,
            b':' => Self::Integer(frame.text().parse()?),
            b'*' => Self::List(frame.items().map(Self::of).collect::<Result<_>>()?),
            _ => Self::Text(str::from_utf8(scalar(frame)?)?.to_owned()),
        })
    }

    /// The value of an integer, or of a string that holds one.
    pub fn integer(&self) -> Option<i64> {
        match self {
            Self::Integer(number) => Some(*number),
            Self::Text(text) => text.parse().ok(),
            _ => None,
        }
    }

    /// The value of a string.
    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            _ => None,
        }
    }

    /// The elements of an array, or an empty slice for other replies.
    pub fn list(&self) -> &[Reply] {
        match self {
            Self::List(list) => list,
            _ => &[],
        }
    }
}

/// A connection with its queued commands. After a timeout or a failed pipeline, replies may still
/// be in flight, so open a new one.
pub struct Connection<S = TcpStream> {
    stream: S,
    output: Vec<u8>,
    queued: usize,
    input: Vec<u8>,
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
            output: Vec::new(),
            queued: 0,
            input: Vec::new(),
        }
    }

    /// Queues a command.
    pub fn push(&mut self, arguments: &[&[u8]]) {
        let mut out = quorate_resp::Reply::new(&mut self.output, Version::Resp2);
        out.array(arguments.len());
        arguments.iter().for_each(|argument| out.bulk(argument));
        self.queued += 1;
    }

    /// Sends the queued commands and returns their replies without copying, and without a timeout.
    /// A null reply is empty. An error reply or an array fails the call.
    pub async fn flush(&mut self) -> Result<Vec<&[u8]>> {
        self.flush_frames().await?.into_iter().map(scalar).collect()
    }

    /// Like [`Self::flush`], but returns replies of any type, including errors.
    pub async fn flush_frames(&mut self) -> Result<Vec<Frame<'_>>> {
        let count = self.write_queued().await?;
        let (mut replies, mut at) = (Vec::with_capacity(count), 0);
        for _ in 0..count {
            replies.push(self.read_frame(&mut at).await?);
        }
        let frames = replies.into_iter().map(|it| Frame::new(&self.input[it]));
        Ok(frames.collect())
    }

    /// Sends one command, and waits up to a second for its reply.
    pub async fn call(&mut self, arguments: &[&str]) -> Result<Reply> {
        assert_eq!(self.queued, 0, "queued commands must be flushed first");
        self.push(&Vec::from_iter(arguments.iter().map(|it| it.as_bytes())));
        self.write_queued().await?;
        let frame = timeout(REPLY_TIMEOUT, self.read_frame(&mut 0)).await??;
        Reply::of(Frame::new(&self.input[frame]))
    }

    async fn write_queued(&mut self) -> Result<usize> {
        let count = std::mem::take(&mut self.queued);
        let written = self.stream.write_all(&self.output).await;
        self.output.clear();
        self.input.clear();
        written?;
        self.stream.flush().await?;
        Ok(count)
    }

    async fn read_frame(&mut self, at: &mut usize) -> Result<Range<usize>> {
        let mut scanner = Scanner::default();
        loop {
            if let Some(length) = scanner.scan(&self.input[*at..])? {
                *at += length;
                return Ok(*at - length..*at);
            }
            self.input.reserve(4096);
            let read = self.stream.read_buf(&mut self.input).await?;
            ensure!(read > 0, "the server closed the connection");
        }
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
}
