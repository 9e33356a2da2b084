//! A minimal pipelining Redis client. It handles only replies that are not arrays.

use std::io::{BufRead, Write};
use std::ops::Range;

use anyhow::{Context, Result, bail, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// A connection with its queued commands.
pub struct Connection {
    stream: TcpStream,
    output: Vec<u8>,
    queued: usize,
    input: Vec<u8>,
}

impl Connection {
    /// Connects to a server.
    pub async fn open(address: &str) -> Result<Self> {
        let stream = TcpStream::connect(address).await;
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

    /// Sends the queued commands and returns their replies; a null reply is empty. Any error reply fails the call.
    pub async fn flush(&mut self) -> Result<Vec<&[u8]>> {
        self.stream.write_all(&self.output).await?;
        self.output.clear();
        self.input.clear();
        let count = std::mem::take(&mut self.queued);
        let (mut replies, mut at) = (Vec::with_capacity(count), 0);
        while replies.len() < count {
            if let Some((content, end)) = parse_reply(&self.input, at)? {
                replies.push(content);
                at = end;
            } else {
                self.input.reserve(4096);
                let read = self.stream.read_buf(&mut self.input).await?;
                ensure!(read > 0, "the server closed the connection");
            }
        }
        Ok(replies.into_iter().map(|it| &self.input[it]).collect())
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

/// The content and the end of the reply that starts at `at`, or `None` if it is incomplete.
fn parse_reply(input: &[u8], at: usize) -> Result<Option<(Range<usize>, usize)>> {
    let end = at + (&input[at..]).skip_until(b'\n')?;
    let [kind, line @ .., b'\r', b'\n'] = &input[at..end] else {
        return Ok(None);
    };
    match (kind, line) {
        (b'+' | b':', _) => Ok(Some((at + 1..end - 2, end))),
        (b'$', b"-1") => Ok(Some((end..end, end))),
        (b'$', _) => {
            let content = end..end + str::from_utf8(line)?.parse::<usize>()?;
            let end = content.end + 2;
            Ok((end <= input.len()).then_some((content, end)))
        }
        _ => bail!("the server replied: {}", line.escape_ascii()),
    }
}
