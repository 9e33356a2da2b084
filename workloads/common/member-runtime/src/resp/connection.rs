//! The read loop of one Redis connection, within the listener's budgets for requests and replies.

use std::io;
use std::time::Duration;

use quorate_resp::{Limits, Parser};
use quorate_server_base::refusals::{self, Cause};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::handler::Handler;
use super::reply_budget::{self, ReplyBudget};
use super::request_budget::{MIN_FREE_BYTES, Reservation};

/// The most input that may wait behind a blocked command.
const MAX_BLOCKED_INPUT_BYTES: usize = 8 << 20;
/// A connection that makes no progress for this long is closed if others wait for its memory.
const MAX_STALL: Duration = Duration::from_secs(2);

pub(super) struct Connection<S, H> {
    pub stream: S,
    pub handler: H,
    pub reservation: Reservation,
    pub replies: ReplyBudget,
}

impl<S: AsyncRead + AsyncWrite + Unpin, H: Handler> Connection<S, H> {
    pub async fn run(mut self, limits: Limits, stop: CancellationToken) -> io::Result<()> {
        let mut parser = Parser::new(limits);
        let (mut input, mut output) = (Vec::new(), Vec::new());
        let mut read_bytes = MIN_FREE_BYTES;
        let mut last_reply_bytes = 0;
        while !self.handler.is_closing() {
            let free_bytes = self.reservation.free_bytes();
            read_bytes = read_bytes.min(free_bytes);
            tokio::select! {
                biased;
                () = self.prepare_input(&mut input, read_bytes, free_bytes) => {}
                () = stop.cancelled() => break,
            }
            // What follows a large request in the same read then needs no reservation.
            let mut limited = (&mut self.stream).take(free_bytes as u64);
            let read = tokio::select! {
                // Reading comes before waking, so that a client that has left pops nothing.
                biased;
                () = stop.cancelled() => break,
                read = limited.read_buf(&mut input) => Some(read?),
                () = self.handler.woken() => None,
                () = async { sleep(MAX_STALL).await }, if self.reservation.is_in_excess() => {
                    self.send(b"-ERR large requests fill the member's memory, and this one has stalled\r\n").await?;
                    return Err(stalled());
                }
            };
            if read == Some(0) {
                break;
            }
            if self.handler.is_blocked() && input.len() > MAX_BLOCKED_INPUT_BYTES {
                self.send(b"-ERR too many commands wait behind a blocked one\r\n")
                    .await?;
                break;
            }
            if read >= Some(read_bytes) {
                read_bytes *= 2;
            }
            let mut at = 0;
            while !self.handler.is_closing() {
                let _reserved = self.replies.reserve(last_reply_bytes).await;
                let consumed = self.handler.process(&mut parser, &input[at..], &mut output);
                let consumed = consumed.await;
                self.send(&output).await?;
                last_reply_bytes = output.len();
                output.clear();
                // The next commands may wait for the budget, and a large buffer would be outside it.
                output.shrink_to(free_bytes);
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
    async fn prepare_input(&mut self, input: &mut Vec<u8>, read_bytes: usize, free_bytes: usize) {
        let needed = input.len() + read_bytes;
        let is_large = input.len() > free_bytes;
        let capacity = if is_large {
            needed.next_power_of_two()
        } else {
            needed.max(input.capacity().min(2 * free_bytes))
        };
        input.shrink_to(capacity);
        let queued = self.handler.queued_bytes();
        let is_free = !is_large && queued <= free_bytes;
        let bytes = if is_free { 0 } else { capacity + queued };
        self.reservation.resize(bytes).await;
        input.reserve_exact(capacity - input.len());
    }

    async fn send(&mut self, mut output: &[u8]) -> io::Result<()> {
        let _charge = self.replies.charge(output.len());
        let is_large = output.len() > reply_budget::FREE_BYTES;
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
                Err(_) if self.reservation.is_in_excess() => return Err(stalled()),
                Err(_) if is_large && self.replies.is_contended() => return Err(stalled()),
                Err(_) => {}
            }
        }
    }
}

fn stalled() -> io::Error {
    const DETAIL: &str =
        "a stalled Redis connection was closed, because others waited for its memory";
    refusals::record(Cause::Overloaded, DETAIL);
    io::Error::new(io::ErrorKind::TimedOut, DETAIL)
}
