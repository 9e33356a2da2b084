//! A Redis client's connection to the Cache server. It executes complete requests in order, and holds no buffers while idle.
//!
//! Many clients write a whole pipeline before they read any reply, so the connection keeps reading while replies are unsent.

mod execute;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use quorate_cache_core::cluster::member::{Barrier, Release};
use quorate_resp::Parser;
use quorate_server_base::conn::Conn;
use quorate_server_base::write_timeout::WriteTimeout;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::clients::Client;
use super::server::{READ_BUFFER_BYTES, Server};
use super::wait::Waiting;

/// A client that reads none of its replies for this long is disconnected. Tests use a shorter time.
const WRITE_TIMEOUT: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 60 });
/// Replies are sent when they reach this size, before more requests run, as long as the client reads them.
const FLUSH_THRESHOLD: usize = 256 << 10;
/// The capacity that the shared output buffer keeps after a large reply.
const RETAINED_OUTPUT_CAPACITY: usize = 2 * FLUSH_THRESHOLD;
/// This much session state is included in the fixed cost of a connection.
const BASE_SESSION_BYTES: usize = 512;
/// The maximum input buffered behind a suspended request. The rest stays in the socket.
const READ_AHEAD_BYTES: usize = 256 << 10;

pub struct Connection {
    conn: WriteTimeout<Conn>,
    client: Rc<Client>,
    parser: Parser,
    /// Unexecuted input: a partial request, or complete ones that are waiting.
    input: Vec<u8>,
    /// The length of the prefix of `input` that has been answered already.
    consumed: usize,
    /// Whether `input` may contain complete requests.
    has_buffered_requests: bool,
    /// Whether the first of them waits for slow replicas, a failover or `CLIENT PAUSE`.
    is_paused: bool,
    /// The suspended request that blocks them.
    waiting: Option<Waiting>,
    /// The condition for sending the latest replies.
    barrier: Barrier,
    /// Unsent replies, from `sent` on.
    output: Vec<u8>,
    sent: usize,
    /// Later replies, which follow `output`, and their total length.
    queued: VecDeque<Box<[u8]>>,
    queued_bytes: usize,
    is_flushed: bool,
    /// Nothing more is read.
    is_closing: bool,
    /// Whether its partial request is in the server's upload queue.
    is_queued: bool,
    /// The memory of the input and session, and of the output, as last charged to the budget.
    request_bytes: usize,
    reply_bytes: usize,
}

impl Connection {
    pub fn new(conn: Conn, client: Rc<Client>, server: &Server) -> Self {
        let parser = Parser::new(server.parser_limits(&client.session.borrow()));
        Self {
            conn: WriteTimeout::new(conn, WRITE_TIMEOUT),
            client,
            parser,
            input: Vec::new(),
            consumed: 0,
            has_buffered_requests: false,
            is_paused: false,
            waiting: None,
            barrier: Barrier::default(),
            output: Vec::new(),
            sent: 0,
            queued: VecDeque::new(),
            queued_bytes: 0,
            is_flushed: true,
            is_closing: false,
            is_queued: false,
            request_bytes: 0,
            reply_bytes: 0,
        }
    }

    /// Serves the connection until either side closes it.
    pub async fn serve(mut self, server: &RefCell<Server>) -> io::Result<()> {
        let ended = poll_fn(|cx| self.poll(cx, server)).await;
        let server = &mut *server.borrow_mut();
        server.account_requests(&mut self.request_bytes, 0);
        server.account_replies(&mut self.reply_bytes, 0);
        server.leave_upload_queue(self.client.id, &mut self.is_queued);
        ended
    }

    fn poll(&mut self, cx: &mut Context<'_>, server: &RefCell<Server>) -> Poll<io::Result<()>> {
        loop {
            let is_killed = self.client.is_closing(cx);
            if self.client.mailbox.borrow().is_closed {
                return Poll::Ready(Err(io::Error::other(
                    "the output buffer limit was exceeded, or the primary was replaced",
                )));
            }
            self.is_closing |= is_killed && self.client.blocked.borrow().is_some();
            ready!(self.poll_release(cx, server))?;
            if self.poll_send(cx)?.is_pending() {
                ready!(self.poll_read_ahead(cx, &mut server.borrow_mut()))?;
                continue;
            }
            if self.is_closing {
                return Pin::new(&mut self.conn).poll_shutdown(cx);
            }
            let server = &mut *server.borrow_mut();
            if self.take_mail(server) {
                // A steady stream of messages must not keep a killed connection open.
                self.is_closing =
                    is_killed && self.waiting.is_none() && !self.has_buffered_requests;
            } else if self.waiting.is_some() {
                ready!(self.poll_wait(cx, server))?;
            } else if self.has_buffered_requests {
                if self.is_paused {
                    ready!(server.poll_writable(cx));
                }
                self.execute_buffered(server);
            } else {
                let partial = self.unread();
                let limit = server.read_limit(self.client.id, &mut self.is_queued, partial);
                let mut bytes = std::mem::take(&mut server.read_buffer);
                let read = match limit {
                    0 => Poll::Pending,
                    _ => self.poll_read(cx, &mut bytes[..limit]),
                };
                let Poll::Ready(Ok(received @ 1..)) = read else {
                    server.read_buffer = bytes;
                    match read {
                        Poll::Ready(ended) => return Poll::Ready(ended.map(drop)),
                        Poll::Pending if self.client.is_closing(cx) => self.is_closing = true,
                        Poll::Pending => {
                            // The buffered replies have been sent by now.
                            if self.request_bytes + self.reply_bytes > 0 {
                                self.account_memory(server);
                            }
                            return Poll::Pending;
                        }
                    }
                    continue;
                };
                self.on_input(server, &bytes[..received]);
                server.read_buffer = bytes;
            }
            self.reply(cx, server)?;
            self.account_memory(server);
        }
    }

    /// Takes one step while the client is not reading its replies: buffers more requests, or executes buffered ones.
    ///
    /// Requests are executed only while they take more memory than the unsent replies. A pipeline of reads therefore waits as
    /// requests, and a pipeline of writes as replies. At a limit it waits until the client reads, or for `WRITE_TIMEOUT`.
    fn poll_read_ahead(
        &mut self,
        cx: &mut Context<'_>,
        server: &mut Server,
    ) -> Poll<io::Result<()>> {
        if self.is_closing {
            return Poll::Pending;
        }
        let (unread, unsent) = (self.unread(), self.unsent());
        let growth = match self.input.capacity() - self.input.len() {
            ..READ_BUFFER_BYTES => READ_BUFFER_BYTES.max(self.input.capacity() / 4),
            _ => 0,
        };
        let may_read = unread < server.limits.request && (growth == 0 || server.has_room(growth));
        let may_execute = self.has_buffered_requests
            && self.waiting.is_none()
            && unsent < server.limits.output
            && server.has_room(RETAINED_OUTPUT_CAPACITY);
        if may_execute && (unread >= unsent.max(READ_AHEAD_BYTES) || !may_read) {
            if self.is_paused {
                ready!(server.poll_writable(cx));
            }
            self.execute_buffered(server);
            self.reply(cx, server)?;
        } else if may_read {
            let mut bytes = std::mem::take(&mut server.read_buffer);
            let read = self.poll_read(cx, &mut bytes);
            if let Poll::Ready(Ok(received @ 1..)) = read {
                self.input.reserve_exact(growth);
                self.input.extend_from_slice(&bytes[..received]);
                self.has_buffered_requests = true;
            }
            server.read_buffer = bytes;
            // A client that has closed its sending side still gets its replies.
            if ready!(read)? == 0 {
                return Poll::Pending;
            }
        } else {
            return Poll::Pending;
        }
        self.account_memory(server);
        Poll::Ready(Ok(()))
    }

    /// The bytes of buffered requests.
    fn unread(&self) -> usize {
        self.input.len() - self.consumed
    }

    /// The bytes of buffered replies.
    fn unsent(&self) -> usize {
        self.output.len() - self.sent + self.queued_bytes
    }

    /// Polls a suspended request. It keeps reading, because that is the only way to notice a disconnect.
    fn poll_wait(&mut self, cx: &mut Context<'_>, server: &mut Server) -> Poll<io::Result<()>> {
        let waiting = self.waiting.as_mut();
        if waiting.is_none_or(|waiting| waiting.poll(cx, &self.client, server).is_ready()) {
            self.waiting = None;
            self.has_buffered_requests = !self.input.is_empty();
            return Poll::Ready(Ok(()));
        }
        let mut bytes = std::mem::take(&mut server.read_buffer);
        let read = loop {
            if self.unread() >= READ_AHEAD_BYTES {
                break Ok(());
            }
            match self.poll_read(cx, &mut bytes) {
                Poll::Ready(Ok(0)) => break Err(io::ErrorKind::UnexpectedEof.into()),
                Poll::Ready(Ok(received)) => self.input.extend_from_slice(&bytes[..received]),
                Poll::Ready(Err(error)) => break Err(error),
                Poll::Pending => break Ok(()),
            }
        };
        server.read_buffer = bytes;
        read?;
        self.account_memory(server);
        match self.is_closing {
            true => Poll::Ready(Ok(())),
            false => Poll::Pending,
        }
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, bytes: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut buffer = ReadBuf::new(bytes);
        let read = Pin::new(&mut self.conn).poll_read(cx, &mut buffer);
        read.map_ok(|()| buffer.filled().len())
    }

    /// Sends the new replies if replication and the lease allow it, and buffers what the socket does not accept.
    fn reply(&mut self, cx: &mut Context<'_>, server: &mut Server) -> io::Result<()> {
        // Take the shared buffer, so that no error path leaves these replies to the next client.
        let mut output = std::mem::take(&mut server.output);
        let is_next = self.unsent() == 0;
        server.traffic.output_bytes += output.len();
        let sent = match self.release(cx, server) {
            Release::Send if is_next => self.send_at_once(cx, &output)?,
            Release::Send | Release::Wait => 0,
            Release::Discard => {
                return Err(io::Error::other("this node may no longer be the primary"));
            }
        };
        if sent == output.len() {
            output.clear();
            output.shrink_to(RETAINED_OUTPUT_CAPACITY);
            server.output = output;
        } else if is_next {
            // Its spare capacity would be charged too, and could exceed the limit that the replies fit.
            if output.capacity() > RETAINED_OUTPUT_CAPACITY {
                output.shrink_to_fit();
            }
            (self.output, self.sent) = (output, sent);
        } else {
            self.queued_bytes += output.len();
            self.queued.push_back(output.into());
        }
        Ok(())
    }

    /// Writes without blocking. Returns the number of written bytes.
    fn send_at_once(&mut self, cx: &mut Context<'_>, output: &[u8]) -> io::Result<usize> {
        let mut sent = 0;
        while sent < output.len() {
            match Pin::new(&mut self.conn).poll_write(cx, &output[sent..])? {
                Poll::Ready(0) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(more) => sent += more,
                Poll::Pending => break,
            }
            self.is_flushed = false;
        }
        Ok(sent)
    }

    /// Whether the latest replies may be sent.
    fn release(&mut self, cx: &Context<'_>, server: &mut Server) -> Release {
        let release = server.release(self.barrier, cx);
        if release == Release::Send {
            self.barrier = Barrier::default();
        }
        release
    }

    /// Waits until replication and the lease allow the replies to be sent.
    fn poll_release(&mut self, cx: &Context<'_>, server: &RefCell<Server>) -> Poll<io::Result<()>> {
        if self.barrier == Barrier::default() {
            return Poll::Ready(Ok(()));
        }
        let server = &mut *server.borrow_mut();
        match self.release(cx, server) {
            Release::Send => Poll::Ready(Ok(())),
            // A standalone member waits only for its log, which outlasts the drain.
            Release::Wait if server.driver.is_none() || !self.client.is_closing(cx) => {
                Poll::Pending
            }
            // The replies reflect state that may be lost, so they must not be sent.
            _ => Poll::Ready(Err(io::Error::other(
                "this node may no longer be the primary",
            ))),
        }
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.sent < self.output.len() {
            let rest = &self.output[self.sent..];
            match ready!(Pin::new(&mut self.conn).poll_write(cx, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                more => self.sent += more,
            }
            self.is_flushed = false;
            if self.sent == self.output.len()
                && let Some(next) = self.queued.pop_front()
            {
                self.queued_bytes -= next.len();
                (self.output, self.sent) = (next.into(), 0);
            }
        }
        self.drop_output();
        if !self.is_flushed {
            ready!(Pin::new(&mut self.conn).poll_flush(cx))?;
            self.is_flushed = true;
        }
        Poll::Ready(Ok(()))
    }

    fn drop_output(&mut self) {
        (self.output, self.sent) = (Vec::new(), 0);
        (self.queued, self.queued_bytes) = (VecDeque::new(), 0);
    }

    /// Counts the connection's memory against the budget. A client that uses too much is disconnected, as in Redis.
    fn account_memory(&mut self, server: &mut Server) {
        let state = self.client.session.borrow().size()
            + self.parser.size()
            + self.waiting.as_ref().map_or(0, Waiting::bytes);
        let requests = self.input.capacity() + state.saturating_sub(BASE_SESSION_BYTES);
        let replies = self.output.capacity() + self.queued_bytes;
        let requests_fit = requests == self.request_bytes
            || server.account_requests(&mut self.request_bytes, requests);
        let replies_fit =
            replies == self.reply_bytes || server.account_replies(&mut self.reply_bytes, replies);
        if !(requests_fit && replies_fit) {
            server.metrics.overflowed.inc();
            self.drop_output();
            self.is_closing = true;
        }
    }
}
