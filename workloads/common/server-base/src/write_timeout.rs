//! Write timeout for connections. Data pending for a client that does not read holds memory and counts against the in-flight
//! limits.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

use crate::client_memory::{self, Use};
use crate::refusals::{self, Cause};

/// The timeout while other clients are refused, or wait for the memory that a stalled response holds.
const CONTENDED_WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How many times a waiting response is checked within its timeout.
pub(crate) const STALL_CHECKS: u32 = 6;

/// Whether a client that has read nothing for `waited` is to be disconnected.
pub(crate) fn is_stalled(waited: Duration, timeout: Duration) -> bool {
    let is_contended = || {
        client_memory::global().is_contended(Use::Reply) || refusals::is_recent(Cause::Overloaded)
    };
    waited >= timeout || (waited >= CONTENDED_WRITE_TIMEOUT && is_contended())
}

/// A connection whose writes fail with `TimedOut` after making no progress for `timeout`, or sooner if memory is short.
#[derive(Debug)]
pub struct WriteTimeout<C> {
    conn: C,
    timeout: Duration,
    /// When the pending write began to wait, and the timer of its next check.
    stalled: Option<(Instant, Pin<Box<Sleep>>)>,
}

impl<C> WriteTimeout<C> {
    /// Wraps a connection.
    pub fn new(conn: C, timeout: Duration) -> Self {
        Self {
            conn,
            timeout,
            stalled: None,
        }
    }

    /// Passes a write's result through, and runs the timer while the write is pending.
    fn check_progress<T>(
        &mut self,
        written: Poll<io::Result<T>>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.stalled = None;
            return written;
        }
        let interval = self.timeout / STALL_CHECKS;
        let begin = || (Instant::now(), Box::pin(sleep(interval)));
        let (since, check) = self.stalled.get_or_insert_with(begin);
        while check.as_mut().poll(cx).is_ready() {
            if is_stalled(since.elapsed(), self.timeout) {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            check.as_mut().reset(Instant::now() + interval);
        }
        Poll::Pending
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for WriteTimeout<C> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().conn).poll_read(cx, buf)
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for WriteTimeout<C> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = Pin::new(&mut this.conn).poll_write(cx, buf);
        this.check_progress(written, cx)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let flushed = Pin::new(&mut this.conn).poll_flush(cx);
        this.check_progress(flushed, cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let closed = Pin::new(&mut this.conn).poll_shutdown(cx);
        this.check_progress(closed, cx)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = Pin::new(&mut this.conn).poll_write_vectored(cx, bufs);
        this.check_progress(written, cx)
    }

    fn is_write_vectored(&self) -> bool {
        self.conn.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(400);

    #[tokio::test]
    async fn stalled_write_times_out() {
        let (near, _far) = duplex(64);
        let mut conn = WriteTimeout::new(near, TIMEOUT);
        let error = conn.write_all(&[0; 100]).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn slow_reader_does_not_time_out() {
        let (near, mut far) = duplex(64);
        let slow = tokio::spawn(async move {
            let mut taken = [0; 64];
            for _ in 0..4 {
                sleep(TIMEOUT / 4).await;
                far.read_exact(&mut taken).await.unwrap();
            }
        });
        let mut conn = WriteTimeout::new(near, TIMEOUT);
        conn.write_all(&[0; 256]).await.unwrap();
        // Idle time without a pending write is not a stall.
        sleep(TIMEOUT * 2).await;
        slow.await.unwrap();
    }
}
