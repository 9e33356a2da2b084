//! A client connection. It executes complete requests in order, and holds no buffers while idle.
//!
//! Many clients write a whole pipeline before they read any reply, so the connection keeps reading while replies are unsent.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use quorate_cache_core::cluster::member::{Barrier, Verdict};
use quorate_node::conn::Conn;
use quorate_node::stall::Impatient;
use quorate_resp::Parser;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::clients::Client;
use super::shard::{SCRATCH, Shard};
use super::waiting::Waiting;
use super::{now, requests};

/// A client that reads none of its replies for this long is disconnected. Tests use a shorter time.
const STALL: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 60 });
/// Replies are sent when they reach this size, before more requests run, as long as the client reads them.
const ENOUGH: usize = 256 << 10;
/// The capacity that the shared output buffer keeps after a large reply.
const KEPT: usize = 2 * ENOUGH;
/// This much session state is included in the fixed cost of a connection.
const LITTLE: usize = 512;
/// The maximum input buffered behind a WAIT. The rest stays in the socket.
const AHEAD: usize = 256 << 10;

pub struct Connection {
    conn: Impatient<Conn>,
    client: Rc<Client>,
    parser: Parser,
    /// Unexecuted input: a partial request, or complete ones that are waiting.
    input: Vec<u8>,
    /// The length of the prefix of `input` that has been answered already.
    consumed: usize,
    /// Whether `input` may contain complete requests.
    is_behind: bool,
    /// Whether the first of them waits for slow replicas or a failover.
    is_early: bool,
    /// The WAIT that blocks them.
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
    ends: bool,
    /// The memory of the buffers and session, as last charged to the budget.
    held: usize,
}

impl Connection {
    pub fn new(conn: Conn, client: Rc<Client>, shard: &Shard) -> Self {
        let parser = Parser::new(shard.grammar(&client.session.borrow()));
        Self {
            conn: Impatient::new(conn, STALL),
            client,
            parser,
            input: Vec::new(),
            consumed: 0,
            is_behind: false,
            is_early: false,
            waiting: None,
            barrier: Barrier::default(),
            output: Vec::new(),
            sent: 0,
            queued: VecDeque::new(),
            queued_bytes: 0,
            is_flushed: true,
            ends: false,
            held: 0,
        }
    }

    /// Serves the connection until either side closes it.
    pub async fn serve(mut self, shard: &RefCell<Shard>) -> io::Result<()> {
        let ended = poll_fn(|cx| self.poll(cx, shard)).await;
        shard.borrow_mut().hold(&mut self.held, 0);
        ended
    }

    fn poll(&mut self, cx: &mut Context<'_>, shard: &RefCell<Shard>) -> Poll<io::Result<()>> {
        loop {
            ready!(self.poll_release(cx, shard))?;
            if self.poll_send(cx)?.is_pending() {
                ready!(self.poll_read_ahead(cx, &mut shard.borrow_mut()))?;
                continue;
            }
            if self.ends {
                return Pin::new(&mut self.conn).poll_shutdown(cx);
            }
            let shard = &mut *shard.borrow_mut();
            if self.waiting.is_some() {
                ready!(self.poll_wait(cx, shard))?;
            } else if self.is_behind {
                if self.is_early {
                    ready!(shard.poll_replicas(cx));
                }
                self.answer_buffered(shard);
            } else {
                let mut bytes = std::mem::take(&mut shard.scratch);
                let read = self.poll_read(cx, &mut bytes);
                let Poll::Ready(Ok(came @ 1..)) = read else {
                    shard.scratch = bytes;
                    match read {
                        Poll::Ready(ended) => return Poll::Ready(ended.map(drop)),
                        Poll::Pending if self.client.is_ending(cx) => self.ends = true,
                        Poll::Pending => {
                            // The buffered replies have been sent by now.
                            if self.held > 0 {
                                self.weigh(shard);
                            }
                            return Poll::Pending;
                        }
                    }
                    continue;
                };
                self.take_in(shard, &bytes[..came]);
                shard.scratch = bytes;
            }
            self.reply(cx, shard)?;
            self.weigh(shard);
        }
    }

    /// Takes one step while the client is not reading its replies: buffers more requests, or executes buffered ones.
    ///
    /// Requests are executed only while they take more memory than the unsent replies. A pipeline of reads therefore waits as
    /// requests, and a pipeline of writes as replies. At a limit it waits until the client reads, or for `WRITE_TIMEOUT`.
    fn poll_read_ahead(&mut self, cx: &mut Context<'_>, shard: &mut Shard) -> Poll<io::Result<()>> {
        if self.ends {
            return Poll::Pending;
        }
        let (unread, unsent) = (self.unread(), self.unsent());
        let growth = match self.input.capacity() - self.input.len() {
            ..SCRATCH => SCRATCH.max(self.input.capacity() / 4),
            _ => 0,
        };
        let may_read = unread < shard.limits.request && (growth == 0 || shard.has_room(growth));
        let may_execute = self.is_behind
            && self.waiting.is_none()
            && unsent < shard.limits.output
            && shard.has_room(KEPT);
        if may_execute && (unread >= unsent.max(AHEAD) || !may_read) {
            if self.is_early {
                ready!(shard.poll_replicas(cx));
            }
            self.answer_buffered(shard);
            self.reply(cx, shard)?;
        } else if may_read {
            let mut bytes = std::mem::take(&mut shard.scratch);
            let read = self.poll_read(cx, &mut bytes);
            if let Poll::Ready(Ok(came @ 1..)) = read {
                self.input.reserve_exact(growth);
                self.input.extend_from_slice(&bytes[..came]);
                self.is_behind = true;
            }
            shard.scratch = bytes;
            // A client that has closed its sending side still gets its replies.
            if ready!(read)? == 0 {
                return Poll::Pending;
            }
        } else {
            return Poll::Pending;
        }
        self.weigh(shard);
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

    /// Polls a blocking WAIT. It keeps reading, because that is the only way to notice a disconnect.
    fn poll_wait(&mut self, cx: &mut Context<'_>, shard: &mut Shard) -> Poll<io::Result<()>> {
        let waiting = self.waiting.as_mut();
        if waiting.is_none_or(|waiting| waiting.poll(cx, &self.client, shard).is_ready()) {
            self.waiting = None;
            self.is_behind = !self.input.is_empty();
            return Poll::Ready(Ok(()));
        }
        let mut bytes = std::mem::take(&mut shard.scratch);
        let read = loop {
            if self.unread() >= AHEAD {
                break Ok(());
            }
            match self.poll_read(cx, &mut bytes) {
                Poll::Ready(Ok(0)) => break Err(io::ErrorKind::UnexpectedEof.into()),
                Poll::Ready(Ok(came)) => self.input.extend_from_slice(&bytes[..came]),
                Poll::Ready(Err(error)) => break Err(error),
                Poll::Pending => break Ok(()),
            }
        };
        shard.scratch = bytes;
        read?;
        self.weigh(shard);
        match self.ends {
            true => Poll::Ready(Ok(())),
            false => Poll::Pending,
        }
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, bytes: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut buffer = ReadBuf::new(bytes);
        let read = Pin::new(&mut self.conn).poll_read(cx, &mut buffer);
        read.map_ok(|()| buffer.filled().len())
    }

    /// Executes the received requests and buffers the remainder.
    fn take_in(&mut self, shard: &mut Shard, came: &[u8]) {
        if self.input.is_empty() {
            let taken = self.answer(shard, came);
            self.input.extend_from_slice(&came[taken..]);
            return;
        }
        self.input.extend_from_slice(came);
        self.answer_buffered(shard);
    }

    /// Executes buffered requests. The buffer is compacted only when half of it is consumed, to keep copying linear.
    fn answer_buffered(&mut self, shard: &mut Shard) {
        let mut input = std::mem::take(&mut self.input);
        let mut consumed = std::mem::take(&mut self.consumed);
        consumed += self.answer(shard, &input[consumed..]);
        if consumed == input.len() {
            return;
        }
        if consumed >= input.len() / 2 {
            input.drain(..std::mem::take(&mut consumed));
        }
        (self.input, self.consumed) = (input, consumed);
    }

    /// Executes complete requests while the output has room. Returns the number of consumed bytes.
    fn answer(&mut self, shard: &mut Shard, input: &[u8]) -> usize {
        let (now, mut at) = (now(), 0);
        let came = Instant::now();
        let mut begun = came;
        self.client.seen.set(now);
        shard.look(now);
        let session = &mut *self.client.session.borrow_mut();
        (self.is_behind, self.is_early) = (false, false);
        let mut scouted = 0;
        while !self.ends && self.waiting.is_none() {
            if shard.output.len() >= ENOUGH {
                self.is_behind = true;
                break;
            }
            let rest = &input[at..];
            match self.parser.read(rest) {
                Ok(Some(taken)) => {
                    let is_pipeline = taken < rest.len();
                    if is_pipeline && at >= scouted && !shard.is_stranger(session) {
                        scouted = at + shard.scout.look(&shard.engine, session, rest);
                    }
                    let args = self.parser.args(rest);
                    if requests::is_early(shard, args) {
                        (self.is_behind, self.is_early) = (true, true);
                        break;
                    }
                    if !args.is_empty() {
                        let was_known = session.is_known;
                        let answered =
                            requests::answer(shard, &self.client, session, args, taken, now);
                        // One request's end is the next one's start, so the clock is read once per request.
                        let ended = Instant::now();
                        let micros = ended.duration_since(begun).as_micros() as u64;
                        let from = self.client.from;
                        shard.engine.timed(session, args, micros, now, from);
                        begun = ended;
                        self.ends = answered.ends;
                        let waits = answered.waits;
                        self.waiting = waits.map(|asked| Waiting::new(asked, &self.client));
                        if answered.wrote || self.barrier == Barrier::default() {
                            self.barrier = answered.barrier;
                        }
                        if session.is_known != was_known {
                            self.parser.limit(shard.grammar(session));
                        }
                    }
                    at += taken;
                }
                Ok(None) => break,
                Err(malformed) => {
                    shard.reply(session).error(malformed);
                    self.ends = true;
                }
            }
        }
        if begun > came {
            let seconds = begun.duration_since(came).as_secs_f64();
            shard.metrics.seconds.observe(seconds);
        }
        at
    }

    /// Sends the new replies if their barrier holds, and buffers what the socket does not accept.
    fn reply(&mut self, cx: &mut Context<'_>, shard: &mut Shard) -> io::Result<()> {
        // Take the shared buffer, so that no error path leaves these replies to the next client.
        let mut output = std::mem::take(&mut shard.output);
        let is_next = self.unsent() == 0;
        let sent = match self.verdict(cx, shard) {
            Verdict::Go if is_next => self.send_at_once(cx, &output)?,
            Verdict::Go | Verdict::Wait => 0,
            Verdict::Gone => return Err(io::Error::other("this node may no longer be the primary")),
        };
        if sent == output.len() {
            output.clear();
            output.shrink_to(KEPT);
            shard.output = output;
        } else if is_next {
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
    fn verdict(&mut self, cx: &Context<'_>, shard: &mut Shard) -> Verdict {
        let verdict = match &mut shard.seat {
            Some(seat) => seat.verdict(self.barrier, cx),
            None => Verdict::Go,
        };
        if verdict == Verdict::Go {
            self.barrier = Barrier::default();
        }
        verdict
    }

    /// Waits until the replies' barrier holds.
    fn poll_release(&mut self, cx: &Context<'_>, shard: &RefCell<Shard>) -> Poll<io::Result<()>> {
        if self.barrier == Barrier::default() {
            return Poll::Ready(Ok(()));
        }
        match self.verdict(cx, &mut shard.borrow_mut()) {
            Verdict::Go => Poll::Ready(Ok(())),
            Verdict::Wait if !self.client.is_ending(cx) => Poll::Pending,
            // The replies reflect state that may be lost, so they must not be sent.
            _ => Poll::Ready(Err(io::Error::other("this node may no longer be the primary"))),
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

    /// Charges the connection's memory to the budget. A client that uses too much is disconnected, as in Redis.
    fn weigh(&mut self, shard: &mut Shard) {
        let state = self.client.session.borrow().size() + self.parser.size();
        let buffers = self.input.capacity() + self.output.capacity() + self.queued_bytes;
        let held = buffers + state.saturating_sub(LITTLE);
        if held != self.held && !shard.hold(&mut self.held, held) {
            shard.metrics.overflowed.inc();
            self.drop_output();
            self.ends = true;
        }
    }
}
