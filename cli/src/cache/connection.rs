//! A pipelined RESP2 connection over any stream, with binary values and an error per reply.

use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use bytes::{Buf, BytesMut};
use quorate_kind_clients::credentials::Credentials;
use quorate_net_client::dialer::Stream;
use quorate_resp::frame::{Frame, Scanner};
use quorate_resp::{Request, Version};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};

use super::retry::{is_transient, transient};

/// Redis's `repl-timeout`. An idle primary pings its replicas every 10 s.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
const READ_BYTES: usize = 64 << 10;
/// The reply to `COMMAND` nests about ten deep.
const MAX_DEPTH: usize = 32;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Reply {
    Null,
    /// A string, or the digits of an integer.
    Scalar(Vec<u8>),
    Array(Vec<Reply>),
    Error(String),
}

impl Reply {
    fn decode(frame: Frame<'_>, depth: usize) -> Result<Self> {
        ensure!(depth < MAX_DEPTH, "a reply is nested too deeply");
        Ok(match frame.header {
            _ if frame.is_null() => Self::Null,
            [b'-', line @ ..] => Self::Error(String::from_utf8_lossy(line).trim_end().into()),
            [b'*', ..] => {
                let items = frame.items().map(|it| Self::decode(it, depth + 1));
                Self::Array(items.collect::<Result<_>>()?)
            }
            _ => Self::Scalar(frame.content().into()),
        })
    }

    /// Turns an error reply into an error.
    pub fn checked(self) -> Result<Self> {
        match self {
            Self::Error(error) if is_transient(&error) => Err(transient(error)),
            Self::Error(error) => Err(anyhow!(error)),
            reply => Ok(reply),
        }
    }

    /// Empty unless it is a scalar.
    pub fn bytes(&self) -> &[u8] {
        if let Self::Scalar(bytes) = self {
            bytes
        } else {
            &[]
        }
    }

    /// Empty unless it is an array.
    pub fn items(&self) -> &[Reply] {
        if let Self::Array(items) = self {
            items
        } else {
            &[]
        }
    }

    pub fn text(&self) -> &str {
        str::from_utf8(self.bytes()).unwrap_or("")
    }

    pub fn number<T: std::str::FromStr>(&self) -> Result<T> {
        self.text().parse().ok().context("a reply is not a number")
    }

    /// A numeric field of the reply to `INFO`.
    pub fn field(&self, name: &str) -> Option<u64> {
        self.text_field(name)?.parse().ok()
    }

    /// A field of the reply to `INFO`.
    pub fn text_field(&self, name: &str) -> Option<&str> {
        let mut lines = self.text().lines();
        lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
    }
}

pub(super) fn encode(request: &Request, out: &mut Vec<u8>) {
    let mut writer = quorate_resp::Reply::new(out, Version::Resp2);
    writer.array(request.args().len());
    request.args().iter().for_each(|it| writer.bulk(it));
}

/// Appends at least one byte.
pub(super) async fn read_more(
    stream: &mut (impl AsyncRead + Unpin),
    input: &mut BytesMut,
) -> Result<()> {
    input.reserve(READ_BYTES);
    let read = tokio::time::timeout(READ_TIMEOUT, stream.read_buf(input)).await;
    match read.map_err(|_| transient("the connection timed out"))? {
        Ok(0) => Err(transient("the connection was closed")),
        read => read.map(drop).map_err(transient),
    }
}

pub(super) struct Connection {
    stream: Box<dyn Stream>,
    database: u64,
    output: Vec<u8>,
    /// For each queued request, whether it is a `SELECT` that the caller does not know of.
    queued: Vec<bool>,
}

impl Connection {
    pub async fn open(stream: Box<dyn Stream>, login: Option<&Credentials>) -> Result<Self> {
        let mut connection = Self {
            stream,
            database: 0,
            output: Vec::new(),
            queued: Vec::new(),
        };
        if let Some(login) = login {
            let words = [Some("AUTH"), login.user.as_deref(), Some(&login.secret)];
            let reply = connection
                .request(&Request::of(words.into_iter().flatten()))
                .await?;
            if let Reply::Error(error) = reply {
                // The error for an unknown command repeats its arguments.
                anyhow::bail!("AUTH failed: {}", error.replace(&*login.secret, "***"));
            }
        }
        Ok(connection)
    }

    pub fn into_stream(self) -> Box<dyn Stream> {
        self.stream
    }

    pub fn push(&mut self, database: u64, request: &Request) {
        if std::mem::replace(&mut self.database, database) != database {
            encode(
                &Request::of(["SELECT", &database.to_string()]),
                &mut self.output,
            );
            self.queued.push(true);
        }
        encode(request, &mut self.output);
        self.queued.push(false);
    }

    /// Sends the queued requests, and returns their replies. After an error, open a new connection.
    pub async fn flush(&mut self) -> Result<Vec<Reply>> {
        let output = std::mem::take(&mut self.output);
        let queued = std::mem::take(&mut self.queued);
        let (mut reader, mut writer) = tokio::io::split(&mut self.stream);
        let write = async {
            writer.write_all(&output).await.map_err(transient)?;
            writer.flush().await.map_err(transient)
        };
        let read = async {
            let mut input = BytesMut::new();
            let mut replies = Vec::new();
            for is_select in queued {
                let reply = read_reply(&mut reader, &mut input).await?;
                if is_select {
                    reply.checked()?;
                } else {
                    replies.push(reply);
                }
            }
            Ok(replies)
        };
        Ok(tokio::try_join!(write, read)?.1)
    }

    pub async fn request(&mut self, request: &Request) -> Result<Reply> {
        assert!(self.queued.is_empty());
        self.push(self.database, request);
        Ok(self.flush().await?.remove(0))
    }

    /// Runs a command whose words are separated by spaces.
    pub async fn call(&mut self, command: &str) -> Result<Reply> {
        let reply = self.request(&Request::of(command.split(' '))).await;
        reply
            .and_then(Reply::checked)
            .with_context(|| format!("{command} failed"))
    }
}

async fn read_reply(stream: &mut (impl AsyncRead + Unpin), input: &mut BytesMut) -> Result<Reply> {
    let mut scanner = Scanner::default();
    loop {
        if let Some(length) = scanner.scan(input)? {
            let reply = Reply::decode(Frame::new(&input[..length]), 0);
            input.advance(length);
            return reply;
        }
        read_more(stream, input).await?;
    }
}
