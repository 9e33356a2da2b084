//! Executes the requests that a connection has received, until one has to wait.

use std::rc::Rc;
use std::time::Instant;

use quorate_cache_core::cluster::member::Barrier;
use quorate_resp::Args;

use super::{Connection, FLUSH_THRESHOLD};
use crate::data::clients::WaitState;
use crate::data::requests::{self, Executed};
use crate::data::server::{READ_BUFFER_BYTES, Server};
use crate::data::wait::{BlockedWait, Waiting};
use crate::data::{deferred, delivery, now};

/// A constant-time read with a request and reply of up to this size cannot be slow.
const SMALL_REQUEST_BYTES: usize = 4 << 10;

impl Connection {
    /// Executes the received requests and buffers the remainder.
    pub(super) fn on_input(&mut self, server: &mut Server, received: &[u8]) {
        if self.input.is_empty() {
            let taken = self.execute(server, received);
            self.input.extend_from_slice(&received[taken..]);
            return;
        }
        if self.is_queued {
            server.on_upload_progress();
        }
        self.input.extend_from_slice(received);
        self.execute_buffered(server);
    }

    /// Executes buffered requests. The buffer is compacted only when half of it is consumed, to keep copying linear.
    pub(super) fn execute_buffered(&mut self, server: &mut Server) {
        let mut input = std::mem::take(&mut self.input);
        let mut consumed = std::mem::take(&mut self.consumed);
        consumed += self.execute(server, &input[consumed..]);
        if consumed == input.len() {
            return;
        }
        if consumed >= input.len() / 2 {
            input.drain(..std::mem::take(&mut consumed));
            // The start of the next request must not keep the buffer of a large one.
            input.shrink_to(2 * input.len().max(READ_BUFFER_BYTES));
        }
        (self.input, self.consumed) = (input, consumed);
    }

    /// Executes complete requests while the output has room. Returns the number of consumed bytes.
    fn execute(&mut self, server: &mut Server, input: &[u8]) -> usize {
        let (now, mut at) = (now(), 0);
        server.sample_rss(now);
        let received = Instant::now();
        let mut begun = received;
        self.client.last_active.set(now);
        delivery::deliver(server, now);
        self.take_mail(server);
        let client = Rc::clone(&self.client);
        (self.has_buffered_requests, self.is_paused) = (false, false);
        let (mut batch, mut index) = (std::mem::take(&mut server.prefetcher), 0);
        while !self.is_closing && self.waiting.is_none() {
            if server.output.len() >= FLUSH_THRESHOLD {
                self.has_buffered_requests = true;
                break;
            }
            let rest = &input[at..];
            let mut borrowed = client.session.borrow_mut();
            let session = &mut *borrowed;
            let (args, taken) = match batch.request(index, rest) {
                Some(parsed) => parsed,
                None => match self.parser.read(rest) {
                    Ok(Some(taken)) => {
                        if taken < rest.len() && !server.needs_auth(session) {
                            batch.prefetch(
                                &server.engine,
                                session,
                                server.parser_limits(session),
                                rest,
                            );
                            index = 0;
                        }
                        (self.parser.args(rest), taken)
                    }
                    Ok(None) => break,
                    Err(error) => {
                        server.reply(session).error(error);
                        self.is_closing = true;
                        break;
                    }
                },
            };
            if requests::must_wait(server, args)
                || server.engine.is_paused(now) && server.engine.pauses(session, args, now)
            {
                (self.has_buffered_requests, self.is_paused) = (true, true);
                break;
            }
            (at, index) = (at + taken, index + 1);
            if let Some(name) = args.get(0) {
                let (was_authenticated, start) = (session.is_authenticated, server.output.len());
                let executed = requests::execute(server, &self.client, session, args, taken, now);
                let is_repeated = || {
                    batch
                        .request(index, &input[at..])
                        .is_some_and(|(next, _)| next.get(0) == Some(name))
                };
                let is_small = taken + server.output.len() - start <= SMALL_REQUEST_BYTES;
                if !(is_small && is_repeated() && server.engine.share_duration()) {
                    // One request's end is the next one's start, so the clock is read at most once per request.
                    let ended = Instant::now();
                    server
                        .engine
                        .record_duration(session, args, ended - begun, now);
                    begun = ended;
                }
                self.is_closing = executed.closes;
                self.waiting = self.suspend(server, &executed, args, taken);
                self.hold_until(executed.barrier, executed.wrote);
                if session.is_authenticated != was_authenticated {
                    self.parser.set_limits(server.parser_limits(session));
                    batch.clear();
                }
            }
            drop(borrowed);
            delivery::deliver(server, now);
            self.take_mail(server);
        }
        batch.clear();
        server.prefetcher = batch;
        server.traffic.input_bytes += at;
        if at > 0 || self.is_paused {
            server.leave_upload_queue(self.client.id, &mut self.is_queued);
        }
        if begun > received {
            let seconds = begun.duration_since(received).as_secs_f64();
            server.metrics.seconds.observe(seconds);
        }
        at
    }

    /// Suspends the client if its request has no reply yet.
    fn suspend(
        &self,
        server: &Server,
        executed: &Executed,
        args: Args<'_>,
        bytes: usize,
    ) -> Option<Waiting> {
        if let Some(block) = executed.block {
            delivery::block(&self.client, args.into(), block);
            return Some(Waiting::for_reply(bytes, block.keys));
        }
        if executed.needs_io {
            deferred::start(server, Rc::clone(&self.client), args.into());
        }
        if self.client.wait_state.get() == WaitState::Io {
            return Some(Waiting::for_reply(bytes, 0));
        }
        executed
            .wait
            .map(|wait| Waiting::Replicas(BlockedWait::new(wait, &self.client)))
    }

    /// A write's barrier supersedes earlier ones.
    fn hold_until(&mut self, barrier: Barrier, wrote: bool) {
        if wrote || self.barrier == Barrier::default() {
            self.barrier = barrier;
        }
    }

    /// Moves the mailbox to the output buffer. Returns whether there was anything.
    #[inline]
    pub(super) fn take_mail(&mut self, server: &mut Server) -> bool {
        let mut mailbox = self.client.mailbox.borrow_mut();
        if mailbox.bytes.is_empty() {
            return false;
        }
        server.output.extend(std::mem::take(&mut mailbox.bytes));
        server.account_replies(&mut mailbox.accounted_bytes, 0);
        let (barrier, wrote) = mailbox.barrier.take().unwrap_or_default();
        drop(mailbox);
        self.hold_until(barrier, wrote);
        true
    }
}
