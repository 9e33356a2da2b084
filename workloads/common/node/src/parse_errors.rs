//! Adds problem details to hyper's own error responses. hyper rejects malformed or oversized headers itself, with an empty
//! body. This wrapper gives those responses a body like every other error has, except for HEAD requests.
//!
//! hyper calls the service for every request that it can parse, and reads the next request only after flushing the last
//! response. So if the service was not called since the last flush, whatever hyper writes is its own response.

use std::io::{self, Write as _};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use http::StatusCode;
use hyper::body::{Body, Bytes, Frame, SizeHint};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

use crate::h2_stall::ResponseProgress;
use crate::http::problem::ApiError;

/// How long input is drained before closing. A client that is still sending would otherwise lose the response to a reset.
const LINGER: Duration = Duration::from_secs(2);
const EMPTY: &[u8] = b"content-length: 0\r\n";
const HEAD: &[u8] = b"HEAD ";

/// Tracks whether the bytes written to a connection come from the service or from hyper itself.
#[derive(Clone, Debug, Default)]
pub struct ServiceActivity(Arc<ActivityFlags>);

#[derive(Debug, Default)]
struct ActivityFlags {
    /// The service is running, or its response is not completely written.
    is_active: AtomicBool,
    since_flush: AtomicBool,
}

/// Marks the service as active until dropped.
#[derive(Debug)]
pub struct ActivityGuard(ServiceActivity);

impl ServiceActivity {
    /// Records a call to the service.
    pub fn begin(&self) -> ActivityGuard {
        self.0.is_active.store(true, SeqCst);
        self.0.since_flush.store(true, SeqCst);
        ActivityGuard(self.clone())
    }

    /// Records a flush. Returns whether it completed a response from the service.
    fn flushed(&self) -> bool {
        !self.0.is_active.load(SeqCst) && self.0.since_flush.swap(false, SeqCst)
    }
}

impl Drop for ActivityGuard {
    fn drop(&mut self) {
        self.0.0.is_active.store(false, SeqCst);
    }
}

/// A response body that holds the [`ActivityGuard`] and reports HTTP/2 progress.
#[derive(Debug)]
pub struct TrackedBody<B> {
    body: B,
    /// HTTP/2 only: detects a client that does not read.
    sending: Option<ResponseProgress>,
    begun: bool,
    _until_sent: ActivityGuard,
}

impl<B> TrackedBody<B> {
    /// Wraps a body. The guard is released when the body is dropped.
    pub fn new(body: B, guard: ActivityGuard, sending: Option<ResponseProgress>) -> Self {
        Self {
            body,
            sending,
            begun: false,
            _until_sent: guard,
        }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for TrackedBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(cx);
        if let Some(sending) = &self.sending {
            match frame {
                Poll::Pending => sending.on_body_pending(),
                Poll::Ready(_) => sending.on_frame_ready(),
            }
        }
        self.begun |= frame.is_ready();
        frame
    }

    /// Over HTTP/2, forces one more poll for the end of the body. hyper makes it only after all earlier frames are sent.
    fn is_end_stream(&self) -> bool {
        let is_ended = self.body.is_end_stream();
        is_ended && !(self.begun && self.sending.is_some())
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A connection that adds problem details to hyper's own error responses.
#[derive(Debug)]
pub struct ParseErrorRewriter<C> {
    conn: C,
    activity: ServiceActivity,
    /// The first bytes of the next request, to recognize [`HEAD`], whose response must have no body.
    request_prefix: Vec<u8>,
    /// The unwritten rest of the response that replaces hyper's.
    replacement: Vec<u8>,
    lingering: Option<Pin<Box<Sleep>>>,
}

impl<C> ParseErrorRewriter<C> {
    /// Wraps a connection.
    pub fn new(conn: C, activity: ServiceActivity) -> Self {
        Self {
            conn,
            activity,
            request_prefix: Vec::new(),
            replacement: Vec::new(),
            lingering: None,
        }
    }

    /// Replaces `bytes` if they are hyper's own error response. Returns whether it did.
    fn intercept(&mut self, bytes: &[u8]) -> bool {
        // The method of a pipelined request is unknown. hyper's empty response is valid for any method.
        let may_have_body = self.request_prefix.len() == HEAD.len() && self.request_prefix != HEAD;
        if self.activity.0.since_flush.load(SeqCst) || !may_have_body {
            return false;
        }
        let Some(replacement) = add_problem_body(bytes) else {
            return false;
        };
        self.replacement = replacement;
        self.lingering = Some(Box::pin(sleep(LINGER)));
        true
    }
}

impl<C: AsyncWrite + Unpin> ParseErrorRewriter<C> {
    fn poll_replacement(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.replacement.is_empty() {
            let written = ready!(Pin::new(&mut self.conn).poll_write(cx, &self.replacement))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.replacement.drain(..written);
        }
        Poll::Ready(Ok(()))
    }
}

/// If `bytes` are an empty 400, 414 or 431 response, returns it with a problem details body.
fn add_problem_body(bytes: &[u8]) -> Option<Vec<u8>> {
    let status = bytes.strip_prefix(b"HTTP/1.")?.get(2..5)?;
    let (kind, title, detail) = match status {
        b"400" => (
            "malformed",
            "The request cannot be read",
            "The head of this request is not HTTP/1.1: look for a raw space or control byte in the URL (percent-encode \
             it), a header without a name or with a line break in it, or a wrong or doubled Content-Length.",
        ),
        b"414" => (
            "url-too-long",
            "The URL is too long",
            "A URL has less than 64 KiB here. Send a shorter key, prefix or start.",
        ),
        b"431" => (
            "head-too-large",
            "The head is too large",
            "The head of a request has at most 100 headers and 400 KiB, or 16 KiB where memory is short. Send fewer or shorter headers.",
        ),
        _ => return None,
    };
    let at = bytes
        .windows(EMPTY.len())
        .position(|window| window == EMPTY)?;
    let status = StatusCode::from_bytes(status).ok()?;
    let body = serde_json::to_vec(&ApiError::new(status, kind, title, detail).problem).ok()?;
    let mut response = bytes[..at].to_vec();
    write!(
        response,
        "content-type: application/problem+json\r\ncontent-length: {}\r\n",
        body.len()
    )
    .ok()?;
    response.extend_from_slice(&bytes[at + EMPTY.len()..]);
    response.extend_from_slice(&body);
    Some(response)
}

impl<C: AsyncRead + Unpin> AsyncRead for ParseErrorRewriter<C> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let before = buf.filled().len();
        ready!(Pin::new(&mut this.conn).poll_read(cx, buf))?;
        let missing = HEAD.len() - this.request_prefix.len();
        let begins = buf.filled()[before..].iter();
        // hyper skips empty lines before a request.
        let begins =
            begins.skip_while(|byte| this.request_prefix.is_empty() && b"\r\n".contains(byte));
        let begins: Vec<u8> = begins.take(missing).copied().collect();
        this.request_prefix.extend(begins);
        Poll::Ready(Ok(()))
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> AsyncWrite for ParseErrorRewriter<C> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.poll_replacement(cx))?;
        if this.intercept(buf) {
            return Poll::Ready(Ok(buf.len()));
        }
        Pin::new(&mut this.conn).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.poll_replacement(cx))?;
        if let [head] = bufs
            && this.intercept(head)
        {
            return Poll::Ready(Ok(head.len()));
        }
        Pin::new(&mut this.conn).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.conn.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(this.poll_replacement(cx))?;
        ready!(Pin::new(&mut this.conn).poll_flush(cx))?;
        if this.activity.flushed() {
            this.request_prefix.clear();
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(this.poll_replacement(cx))?;
        ready!(Pin::new(&mut this.conn).poll_shutdown(cx))?;
        let Some(lingering) = &mut this.lingering else {
            return Poll::Ready(Ok(()));
        };
        let mut rest = [0; 4096];
        while lingering.as_mut().poll(cx).is_pending() {
            let mut rest = ReadBuf::new(&mut rest);
            ready!(Pin::new(&mut this.conn).poll_read(cx, &mut rest))?;
            if rest.filled().is_empty() {
                break;
            }
        }
        Poll::Ready(Ok(()))
    }
}
