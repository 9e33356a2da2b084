//! One RESP2 connection.

use std::io::{BufRead, Write};
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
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
pub struct Connection {
    stream: TcpStream,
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
        Ok(Self {
            stream,
            output: Vec::new(),
            queued: 0,
            input: Vec::new(),
        })
    }

    /// Queues a command.
    pub fn push(&mut self, arguments: &[&[u8]]) {
        // Writing to a vector cannot fail.
        let _ = write!(self.output, "*{}\r\n", arguments.len());
        for argument in arguments {
            let _ = write!(self.output, "${}\r\n", argument.len());
            self.output.extend_from_slice(argument);
            self.output.extend_from_slice(b"\r\n");
        }
        self.queued += 1;
    }

    /// Sends the queued commands and returns their replies without copying, and without a timeout.
    /// A null reply is empty. An error reply or an array fails the call.
    pub async fn flush(&mut self) -> Result<Vec<&[u8]>> {
        let count = self.write_queued().await?;
        let (mut replies, mut at) = (Vec::with_capacity(count), 0);
        for _ in 0..count {
            let (kind, content) = self.read_frame(&mut at).await?;
            ensure!(kind != b'*', "a pipelined command returned an array");
            replies.push(content);
        }
        Ok(replies.into_iter().map(|it| &self.input[it]).collect())
    }

    /// Sends one command, and waits up to a second for its reply.
    pub async fn call(&mut self, arguments: &[&str]) -> Result<Reply> {
        assert_eq!(self.queued, 0, "queued commands must be flushed first");
        self.push(&Vec::from_iter(arguments.iter().map(|it| it.as_bytes())));
        self.write_queued().await?;
        timeout(REPLY_TIMEOUT, self.read_reply(&mut 0)).await?
    }

    async fn write_queued(&mut self) -> Result<usize> {
        let count = std::mem::take(&mut self.queued);
        let written = self.stream.write_all(&self.output).await;
        self.output.clear();
        self.input.clear();
        written?;
        Ok(count)
    }

    async fn read_frame(&mut self, at: &mut usize) -> Result<Frame> {
        loop {
            if let Some((frame, end)) = parse_frame(&self.input, *at)? {
                *at = end;
                return Ok(frame);
            }
            self.input.reserve(4096);
            let read = self.stream.read_buf(&mut self.input).await?;
            ensure!(read > 0, "the server closed the connection");
        }
    }

    async fn read_reply(&mut self, at: &mut usize) -> Result<Reply> {
        let (kind, content) = self.read_frame(at).await?;
        let content = str::from_utf8(&self.input[content])?;
        Ok(match kind {
            b'_' => Reply::Null,
            b':' => Reply::Integer(content.parse()?),
            b'*' => {
                let mut list = Vec::new();
                for _ in 0..content.parse::<usize>()? {
                    list.push(Box::pin(self.read_reply(at)).await?);
                }
                Reply::List(list)
            }
            _ => Reply::Text(content.to_owned()),
        })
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

/// A scalar or an array header: its type byte (`_` for null), and the position of its content.
type Frame = (u8, Range<usize>);

/// The frame that starts at `at` and its end, or `None` if it is incomplete.
fn parse_frame(input: &[u8], at: usize) -> Result<Option<(Frame, usize)>> {
    let end = at + (&input[at..]).skip_until(b'\n')?;
    let [kind, line @ .., b'\r', b'\n'] = &input[at..end] else {
        return Ok(None);
    };
    match (*kind, line) {
        (b'$' | b'*', b"-1") => Ok(Some(((b'_', end..end), end))),
        (b'+' | b':' | b'*', _) => Ok(Some(((*kind, at + 1..end - 2), end))),
        (b'$', _) => {
            let content = end..end + str::from_utf8(line)?.parse::<usize>()?;
            let end = content.end + 2;
            Ok((end <= input.len()).then_some(((b'$', content), end)))
        }
        (b'-', _) => bail!("{}", String::from_utf8_lossy(line)),
        _ => bail!("invalid reply: {}", input[at..end].escape_ascii()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partial_frame_is_incomplete() {
        let input = b"$4\r\na\r\nb\r\n";
        for length in 0..input.len() {
            assert_eq!(parse_frame(&input[..length], 0).unwrap(), None);
        }
        assert_eq!(parse_frame(input, 0).unwrap(), Some(((b'$', 4..8), 10)));
    }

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
