//! The read loop of one Redis connection, within the member's memory for clients.
//!
//! A kind whose replies can be much larger than its requests reserves them before it keeps them.
//! Other replies are charged without waiting, and a connection whose previous reply was large first
//! reserves as much again. Slow readers of large replies thus wait only for each other.

use std::io;
use std::time::Duration;

use quorate_resp::{Limits, Parser};
use quorate_server_base::client_memory::{ClientMemory, Reservation, SMALL_BYTES, Use};
use quorate_server_base::refusals::{self, Cause};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::buffer_size::BufferSize;
use super::handler::Handler;
use super::request_memory::{ExcessLock, RequestMemory};

/// The most input that may wait behind a blocked command.
const MAX_BLOCKED_INPUT_BYTES: usize = 8 << 20;
/// A connection that makes no progress for this long is closed if others wait for its memory. An
/// idle one returns to small buffers.
const MAX_STALL: Duration = Duration::from_secs(2);

pub(super) struct Connection<S, H> {
    stream: S,
    handler: H,
    memory: ClientMemory,
    buffer: BufferSize,
    request: RequestMemory,
}

impl<S: AsyncRead + AsyncWrite + Unpin, H: Handler> Connection<S, H> {
    pub fn new(stream: S, handler: H, memory: &ClientMemory, excess_lock: ExcessLock) -> Self {
        Self {
            stream,
            handler,
            memory: memory.clone(),
            buffer: BufferSize::new(memory),
            request: RequestMemory::new(memory.clone(), excess_lock),
        }
    }

    pub async fn run(mut self, limits: Limits, stop: CancellationToken) -> io::Result<()> {
        let mut parser = Parser::new(limits);
        let (mut input, mut output) = (Vec::new(), Vec::new());
        let mut last_reply_bytes = 0;
        while !self.handler.is_closing() {
            let buffer_bytes = self.buffer.bytes();
            tokio::select! {
                biased;
                () = self.prepare_input(&mut input) => {}
                () = stop.cancelled() => break,
            }
            let holds_memory = self.buffer.has_grown() || self.request.bytes() > 0;
            // What follows a large request in the same read then needs no reservation.
            let mut limited = (&mut self.stream).take(buffer_bytes as u64);
            let read = tokio::select! {
                // Reading comes before waking, so that a client that has left pops nothing.
                biased;
                () = stop.cancelled() => break,
                read = limited.read_buf(&mut input) => Some(read?),
                () = self.handler.woken() => None,
                () = async { sleep(MAX_STALL).await }, if holds_memory => {
                    if self.request.is_contended() {
                        self.send(b"-ERR large requests fill the member's memory, and this one has stalled\r\n", None).await?;
                        return Err(stalled());
                    }
                    if input.is_empty() {
                        self.buffer.reset();
                        output = Vec::new();
                    }
                    continue;
                }
            };
            if read == Some(0) {
                break;
            }
            if self.handler.is_blocked() && input.len() > MAX_BLOCKED_INPUT_BYTES {
                let error = b"-ERR too many commands wait behind a blocked one\r\n";
                self.send(error, None).await?;
                break;
            }
            if read == Some(buffer_bytes) {
                self.buffer.grow(&self.memory);
            }
            let mut at = 0;
            while !self.handler.is_closing() {
                let mut reserved = None;
                if last_reply_bytes > SMALL_BYTES && read.is_some() {
                    reserved = Box::pin(self.reserve_reply(last_reply_bytes)).await;
                }
                let consumed = self.handler.process(&mut parser, &input[at..], &mut output);
                let consumed = consumed.await;
                let own = self.handler.take_reply_memory();
                last_reply_bytes = if own.is_some() { 0 } else { output.len() };
                self.send(&output, own.or(reserved)).await?;
                output.clear();
                // The next commands may wait for the budget, and a large buffer would be outside it.
                output.shrink_to(buffer_bytes);
                at += consumed;
                if consumed == 0 || at == input.len() {
                    break;
                }
            }
            input.drain(..at);
        }
        self.stream.shutdown().await
    }

    /// Makes room in `input` for the next read, and reserves the memory if that is large.
    async fn prepare_input(&mut self, input: &mut Vec<u8>) {
        let buffer_bytes = self.buffer.bytes();
        let needed = input.len() + buffer_bytes;
        let is_large = input.len() > buffer_bytes;
        let capacity = if is_large {
            needed.next_power_of_two()
        } else {
            needed.max(input.capacity().min(2 * buffer_bytes))
        };
        input.shrink_to(capacity);
        let queued = self.handler.queued_bytes();
        let is_free = !is_large && queued <= buffer_bytes;
        let bytes = if is_free { 0 } else { capacity + queued };
        // The connection's own buffers cover the next read.
        self.request.resize(bytes, input.len() + queued).await;
        let capacity = if self.request.bytes() < bytes {
            needed
        } else {
            capacity
        };
        input.shrink_to(capacity);
        input.reserve_exact(capacity - input.len());
    }

    /// Waits until the connection may run commands whose replies will probably have this size.
    async fn reserve_reply(&mut self, bytes: usize) -> Option<Reservation> {
        // A larger reservation could leave no room, and the commands would wait for their own memory.
        let bytes = bytes.min(self.memory.limit(Use::Reply) / 2);
        tokio::select! {
            biased;
            reserved = self.memory.reserve(Use::Reply, bytes) => Some(reserved),
            // Its queued messages may be what fills the budget.
            () = self.handler.woken() => None,
        }
    }

    async fn send(&mut self, mut output: &[u8], reserved: Option<Reservation>) -> io::Result<()> {
        let is_large = output.len() > self.buffer.bytes();
        let _charge = match reserved {
            Some(mut reserved) => {
                reserved.shrink_to(output.len());
                let covered = reserved.bytes() + self.buffer.bytes();
                if output.len() > covered {
                    reserved.grow(output.len() - covered);
                }
                Some(reserved)
            }
            None => is_large.then(|| self.memory.charge(Use::Reply, output.len())),
        };
        loop {
            let step = async {
                if output.is_empty() {
                    return self.stream.flush().await.map(|()| None);
                }
                self.stream.write_buf(&mut output).await.map(Some)
            };
            match timeout(MAX_STALL, step).await {
                Ok(written) => match written? {
                    None => return Ok(()),
                    Some(0) => return Err(io::ErrorKind::WriteZero.into()),
                    Some(_) => {}
                },
                Err(_) if self.request.is_contended() => return Err(stalled()),
                Err(_) if is_large && are_replies_contended(&self.memory) => return Err(stalled()),
                Err(_) => {}
            }
        }
    }
}

fn are_replies_contended(memory: &ClientMemory) -> bool {
    !memory.has_room(Use::Reply) || memory.is_contended(Use::Reply)
}

fn stalled() -> io::Error {
    const DETAIL: &str =
        "a stalled Redis connection was closed, because others waited for its memory";
    refusals::record(Cause::Overloaded, DETAIL);
    io::Error::new(io::ErrorKind::TimedOut, DETAIL)
}
