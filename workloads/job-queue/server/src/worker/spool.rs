//! Copies a job's standard output or error to the agent's log tail and to a file.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::PathBuf;

use quorate_job_queue_core::agent::Input;
use quorate_job_queue_core::proto::{ProcessId, Stream};
use rustix::buffer::spare_capacity;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use super::scratch::spare_bytes;

const READ_BYTES: usize = 64 << 10;
const FLUSH_BYTES: usize = 256 << 10;
/// The most that a pipe holds, by the default of `fs.pipe-max-size`.
const MAX_PIPE_BYTES: usize = 1 << 20;

/// The complete copy of one stream. Its file is created only if there is output.
pub(super) struct Spool {
    stream: Stream,
    /// `None` if the stream is not kept.
    path: Option<PathBuf>,
    buffer: Vec<u8>,
    length: u64,
    /// Why the copy was given up.
    pub note: Option<String>,
}

impl Spool {
    pub fn new(stream: Stream, path: Option<PathBuf>) -> Self {
        Self {
            stream,
            path,
            buffer: Vec::new(),
            length: 0,
            note: None,
        }
    }

    pub fn file(&self) -> Option<PathBuf> {
        self.path.clone().filter(|_| self.length > 0)
    }

    /// Reads until the pipe is closed, or is empty after the job has `ended`. The job may have
    /// passed it to a process outside its tree, such as a shared SSH connection.
    pub async fn copy(
        mut self,
        mut pipe: pipe::Receiver,
        id: ProcessId,
        inputs: &mpsc::Sender<Input>,
        ended: &CancellationToken,
    ) -> Self {
        let (mut bytes, mut late_bytes) = (Vec::with_capacity(READ_BYTES), 0);
        while late_bytes < MAX_PIPE_BYTES {
            bytes.clear();
            if ended
                .run_until_cancelled(pipe.read_buf(&mut bytes))
                .await
                .is_none()
            {
                // The runtime may not know yet that the pipe is readable.
                _ = rustix::io::read(&pipe, spare_capacity(&mut bytes));
                late_bytes += bytes.len();
            }
            if bytes.is_empty() {
                break;
            }
            let input = match self.stream {
                Stream::Stdout => Input::Log(id, bytes.clone()),
                Stream::Stderr => Input::ErrorLog(id, bytes.clone()),
            };
            _ = inputs.send(input).await;
            self.buffer.extend_from_slice(&bytes);
            if self.buffer.len() >= FLUSH_BYTES {
                self.flush().await;
            }
        }
        self.flush().await;
        self
    }

    async fn flush(&mut self) {
        let bytes = std::mem::take(&mut self.buffer);
        let Some(path) = self.path.clone().filter(|_| !bytes.is_empty()) else {
            return;
        };
        self.length += bytes.len() as u64;
        let length = self.length;
        let written = spawn_blocking(move || {
            let written = File::options()
                .create(true)
                .append(true)
                .open(&path)
                .and_then(|mut file| {
                    // An endless log must not fill the disk under the other jobs.
                    if length > spare_bytes(&rustix::fs::fstatvfs(&file)?) {
                        return Err(io::Error::other(
                            "it took half of the worker's free disk space",
                        ));
                    }
                    file.write_all(&bytes)
                });
            written.inspect_err(|_| _ = fs::remove_file(&path))
        });
        if let Err(error) = written.await.unwrap_or_else(|error| Err(error.into())) {
            self.note = Some(format!(
                "the complete {} was not stored: {error}",
                self.stream.name()
            ));
            self.path = None;
        }
    }
}
