//! The protocol between a member and the staging pod: a [`Request`], and then a snapshot's records.
//!
//! Each key and value is a frame with a length prefix. An empty key ends the records. The staging
//! pod confirms an upload with an empty frame.

use std::io;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_backup::Sink;
use quorate_server_base::conn::Conn;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

const IO_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_FRAME_BYTES: u32 = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    Upload,
    Download,
}

#[derive(Serialize, Deserialize)]
pub struct Request {
    pub cluster: String,
    pub direction: Direction,
    pub shard: u16,
    /// Always true. Without it, a staging pod of release 0.6.0 refuses a repeated upload.
    pub downloads_at_start: bool,
}

/// All its calls block.
pub struct Connection {
    conn: Conn,
    opened: Instant,
    stop: CancellationToken,
}

impl Connection {
    pub fn new(conn: Conn, stop: CancellationToken) -> Self {
        Self {
            conn,
            opened: Instant::now(),
            stop,
        }
    }

    pub fn write_request(&mut self, request: &Request) -> Result<()> {
        self.write(&serde_json::to_vec(request)?)
    }

    pub fn read_request(&mut self) -> Result<Request> {
        Ok(serde_json::from_slice(&self.read(IO_TIMEOUT)?)?)
    }

    pub fn write_records(&mut self, export: impl FnOnce(Sink<'_>) -> Result<()>) -> Result<()> {
        export(&mut |key, value| {
            self.write(key)?;
            self.write(value)
        })?;
        self.write(&[])
    }

    pub fn read_records(&mut self, sink: Sink<'_>) -> Result<()> {
        loop {
            let key = self.read(IO_TIMEOUT)?;
            if key.is_empty() {
                return Ok(());
            }
            sink(&key, &self.read(IO_TIMEOUT)?)?;
        }
    }

    pub fn confirm(&mut self) -> Result<()> {
        self.write(&[])
    }

    /// The staging pod first syncs and verifies the snapshot, which takes longer for a large one.
    pub fn wait_for_confirmation(&mut self) -> Result<()> {
        self.read(IO_TIMEOUT + 4 * self.opened.elapsed()).map(drop)
    }

    fn write(&mut self, frame: &[u8]) -> Result<()> {
        let length = u32::try_from(frame.len())?;
        let conn = &mut self.conn;
        block_on(&self.stop, IO_TIMEOUT, async {
            conn.write_u32(length).await?;
            conn.write_all(frame).await?;
            conn.flush().await
        })
    }

    fn read(&mut self, timeout: Duration) -> Result<Vec<u8>> {
        let length = block_on(&self.stop, timeout, self.conn.read_u32())?;
        ensure!(
            length <= MAX_FRAME_BYTES,
            "a frame of {length} bytes is too long"
        );
        let mut frame = vec![0; length as usize];
        block_on(&self.stop, timeout, self.conn.read_exact(&mut frame))?;
        Ok(frame)
    }
}

fn block_on<T>(
    stop: &CancellationToken,
    timeout: Duration,
    operation: impl Future<Output = io::Result<T>>,
) -> Result<T> {
    let operation = stop.run_until_cancelled(tokio::time::timeout(timeout, operation));
    let ended = Handle::current().block_on(operation);
    Ok(ended.context("the member is stopping")???)
}
