//! The replica's side of Redis replication: `PSYNC`, the RDB transfer, and the stream of writes.

use std::fmt;
use std::fs::File;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::{Buf, BytesMut};
use quorate_net_client::dialer::Stream;
use quorate_net_client::redis::{self, Reply, encode};
use quorate_resp::{Limits, Parser, Request};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinSet;

use crate::progress::{Progress, Reporter};
use crate::retry::{is_transient, transient};
use crate::session::{READ_TIMEOUT, Session};

const ACK_INTERVAL: Duration = Duration::from_millis(500);
/// The writes of one shard that are buffered here. Further ones wait in the source's output buffer.
const MAX_BUFFERED_BYTES: usize = 1 << 30;
const MAX_LINE_BYTES: usize = 1024;
const MAX_BATCH_COMMANDS: usize = 1000;

/// The source's error for `REPLCONF` or `PSYNC`, which most managed services forbid.
#[derive(Debug)]
pub(crate) struct PsyncRefused(String);

impl fmt::Display for PsyncRefused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for PsyncRefused {}

/// A point in a primary's history.
#[derive(Clone)]
pub(crate) struct Position {
    pub replication_id: String,
    pub offset: u64,
}

/// A replication connection until its stream of writes begins.
struct Handshake {
    stream: Box<dyn Stream>,
    input: BytesMut,
    /// Whether the source has accepted `REPLCONF version`, as Valkey does.
    has_version: bool,
}

impl Handshake {
    /// Returns the reply too.
    async fn psync(mut connection: Session, id: &str, offset: &str) -> Result<(Self, String)> {
        connection.call("REPLCONF capa eof capa psync2").await?;
        // Valkey sends hashes whose fields expire only to a replica of version 9. Redis replies with a harmless error.
        let version = Request::of(["REPLCONF", "version", "9.0.0"]);
        let has_version = !matches!(connection.request(&version).await?, Reply::Error(_));
        let mut stream = connection.into_stream();
        send(&mut stream, &["PSYNC", id, offset]).await?;
        let mut handshake = Self {
            stream,
            input: BytesMut::new(),
            has_version,
        };
        let reply = handshake.line().await.context("PSYNC failed")?;
        Ok((handshake, reply))
    }

    /// Skips the empty lines with which a primary keeps the connection alive while it saves.
    async fn line(&mut self) -> Result<String> {
        loop {
            let Some(end) = self.input.iter().position(|byte| *byte == b'\n') else {
                ensure!(self.input.len() < MAX_LINE_BYTES, "a reply is too long");
                read_more(&mut self.stream, &mut self.input).await?;
                continue;
            };
            let line = String::from_utf8_lossy(&self.input.split_to(end + 1))
                .trim()
                .to_owned();
            if let Some(error) = line.strip_prefix('-') {
                Reply::Error(error.into()).checked()?;
            }
            if !line.is_empty() {
                return Ok(line);
            }
        }
    }

    /// Receives the RDB into a file without a name.
    async fn download(&mut self, reporter: Reporter) -> Result<File> {
        const FAILURE: &str = "cannot store the snapshot in TMPDIR";
        let header = self.line().await?;
        // A diskless transfer ends with a delimiter. Nothing follows that before the first ACK.
        let (size, delimiter) = match header.strip_prefix("$EOF:") {
            Some(delimiter) => (usize::MAX, delimiter.as_bytes()),
            None => (
                header
                    .trim_start_matches('$')
                    .parse()
                    .context("invalid snapshot size")?,
                &[][..],
            ),
        };
        let mut file = tempfile::tempfile().context(FAILURE)?;
        let mut progress = Progress::new(reporter);
        let mut received = 0;
        loop {
            let count = self
                .input
                .len()
                .saturating_sub(delimiter.len())
                .min(size - received);
            file.write_all(&self.input.split_to(count))
                .context(FAILURE)?;
            received += count;
            if received == size || !delimiter.is_empty() && self.input == delimiter {
                self.input.advance(delimiter.len());
                return Ok(file);
            }
            progress.update(|| format!("received {} MiB", received >> 20));
            read_more(&mut self.stream, &mut self.input).await?;
        }
    }
}

/// Receives a Cache's keys as an RDB file, as `redis-cli --rdb` does.
pub(crate) async fn export(connection: Session, reporter: Reporter) -> Result<File> {
    let mut stream = connection.into_stream();
    send(&mut stream, &["SYNC"]).await?;
    let mut handshake = Handshake {
        stream,
        input: BytesMut::new(),
        has_version: false,
    };
    handshake.download(reporter).await
}

async fn read_more(stream: &mut (impl AsyncRead + Unpin), input: &mut BytesMut) -> Result<()> {
    let read = redis::read_more(stream, input, Some(READ_TIMEOUT)).await;
    read.map_err(transient)
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), words: &[&str]) -> Result<()> {
    let mut bytes = Vec::new();
    encode(
        &Vec::from_iter(words.iter().map(|it| it.as_bytes())),
        &mut bytes,
    );
    stream.write_all(&bytes).await.map_err(transient)?;
    stream.flush().await.map_err(transient)
}

type Received = Result<(Vec<u8>, OwnedSemaphorePermit)>;

/// The stream of a primary's writes. A task reads it ahead, so that the primary does not drop a
/// slow replica while the snapshot is loaded.
pub(crate) struct ReplicationStream {
    /// After the last returned command.
    pub position: Position,
    received: mpsc::UnboundedReceiver<Received>,
    input: BytesMut,
    parser: Parser,
    _task: JoinSet<()>,
}

impl ReplicationStream {
    /// Requests a snapshot, and the writes after it.
    pub async fn full_sync(connection: Session, reporter: Reporter) -> Result<(File, Self)> {
        let handshake = Handshake::psync(connection, "?", "-1").await;
        let (mut handshake, reply) = handshake.map_err(|error| {
            if is_transient(&error) {
                error
            } else {
                PsyncRefused(format!("{error:#}")).into()
            }
        })?;
        let ["+FULLRESYNC", id, offset] = Vec::from_iter(reply.split(' '))[..] else {
            bail!("unexpected reply to PSYNC: {reply}");
        };
        let position = Position {
            replication_id: id.into(),
            offset: offset.parse()?,
        };
        Ok((
            handshake.download(reporter).await?,
            Self::start(handshake, position),
        ))
    }

    /// Returns `None` if the primary's backlog does not have the position.
    pub async fn resume(connection: Session, mut position: Position) -> Result<Option<Self>> {
        let next = (position.offset + 1).to_string();
        let (handshake, reply) =
            Handshake::psync(connection, &position.replication_id, &next).await?;
        // A promoted replica continues the history under a new ID.
        if let Some(id) = reply.strip_prefix("+CONTINUE ") {
            position.replication_id = id.into();
        }
        Ok(reply
            .starts_with("+CONTINUE")
            .then(|| Self::start(handshake, position)))
    }

    fn start(handshake: Handshake, position: Position) -> Self {
        let Handshake {
            stream,
            input,
            has_version,
        } = handshake;
        let (sender, received) = mpsc::unbounded_channel();
        let mut task = JoinSet::new();
        task.spawn(async move {
            if let Err(error) = read_ahead(stream, has_version, &sender).await {
                // The receiver is gone only if the import no longer needs this stream.
                let _ = sender.send(Err(error));
            }
        });
        let parser = Parser::new(Limits {
            arguments: usize::MAX,
            ..Limits::default()
        });
        Self {
            position,
            received,
            input,
            parser,
            _task: task,
        }
    }

    /// The commands that have arrived, each with the offset of its end. It does not wait.
    pub fn next_batch(&mut self) -> Result<Vec<(Request, u64)>> {
        let mut batch = Vec::new();
        while batch.len() < MAX_BATCH_COMMANDS {
            if let Some(length) = self.parser.read(&self.input)? {
                self.position.offset += length as u64;
                batch.push((self.parser.args(&self.input).into(), self.position.offset));
                self.input.advance(length);
                continue;
            }
            match self.received.try_recv() {
                Ok(Ok((bytes, _permit))) => self.input.extend_from_slice(&bytes),
                Err(mpsc::error::TryRecvError::Empty) => break,
                // The position includes the batch, so the failure must wait for the next call.
                _ if !batch.is_empty() => break,
                Ok(Err(error)) => return Err(error),
                Err(_) => return Err(transient("the connection was lost")),
            }
        }
        Ok(batch)
    }
}

async fn read_ahead(
    stream: Box<dyn Stream>,
    has_version: bool,
    to: &mpsc::UnboundedSender<Received>,
) -> Result<()> {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let read = async {
        let room = Arc::new(Semaphore::new(MAX_BUFFERED_BYTES));
        let mut input = BytesMut::new();
        loop {
            read_more(&mut reader, &mut input).await?;
            let size = input.len() + size_of::<Received>();
            let permit = room.clone().acquire_many_owned(size as u32).await?;
            to.send(Ok((input.split().to_vec(), permit)))?;
        }
    };
    let acknowledge = async {
        if has_version {
            // `CLUSTER SETSLOT` waits for every replica of version 8 or later to acknowledge it, so
            // the source could not be resharded. With `ACK` in the request, there is no reply.
            send(&mut writer, &["REPLCONF", "version", "7.2.0", "ACK", "0"]).await?;
        }
        loop {
            // Offset 0 keeps the link alive, and never counts for a client's `WAIT`. It does count
            // for `min-replicas-to-write`: see `source_safety`.
            send(&mut writer, &["REPLCONF", "ACK", "0"]).await?;
            tokio::time::sleep(ACK_INTERVAL).await;
        }
    };
    tokio::select! {
        ended = read => ended,
        ended = acknowledge => ended,
    }
}
