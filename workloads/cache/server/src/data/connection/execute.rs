//! Executes the requests that a connection has received, until one has to wait.

use std::rc::Rc;
use std::time::Instant;

use quorate_cache_core::cluster::member::Barrier;
use quorate_resp::Args;

use super::{Connection, FLUSH_THRESHOLD};
use crate::data::requests::{self, Executed};
use crate::data::server::Server;
use crate::data::wait::{BlockedWait, Waiting};
use crate::data::{deferred, delivery, now};

impl Connection {
    /// Executes the received requests and buffers the remainder.
    pub(super) fn on_input(&mut self, server: &mut Server, received: &[u8]) {
        if self.input.is_empty() {
            let taken = self.execute(server, received);
            self.input.extend_from_slice(&received[taken..]);
            return;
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
        let mut prefetched = 0;
        while !self.is_closing && self.waiting.is_none() {
            if server.output.len() >= FLUSH_THRESHOLD {
                self.has_buffered_requests = true;
                break;
            }
            let rest = &input[at..];
            let mut borrowed = client.session.borrow_mut();
            let session = &mut *borrowed;
            match self.parser.read(rest) {
                Ok(Some(taken)) => {
                    let is_pipeline = taken < rest.len();
                    if is_pipeline && at >= prefetched && !server.needs_auth(session) {
                        prefetched = at + server.prefetcher.prefetch(&server.engine, session, rest);
                    }
                    let args = self.parser.args(rest);
                    if requests::must_wait(server, args) {
                        (self.has_buffered_requests, self.is_paused) = (true, true);
                        break;
                    }
                    if !args.is_empty() {
                        let was_authenticated = session.is_authenticated;
                        let executed =
                            requests::execute(server, &self.client, session, args, taken, now);
                        // One request's end is the next one's start, so the clock is read once per request.
                        let ended = Instant::now();
                        let duration = ended.duration_since(begun);
                        server.engine.record_duration(session, args, duration, now);
                        begun = ended;
                        self.is_closing = executed.closes;
                        self.waiting = self.suspend(server, &executed, args, taken);
                        self.hold_until(executed.barrier, executed.wrote);
                        if session.is_authenticated != was_authenticated {
                            self.parser.set_limits(server.parser_limits(session));
                        }
                    }
                    at += taken;
                    drop(borrowed);
                    delivery::deliver(server, now);
                    self.take_mail(server);
                }
                Ok(None) => break,
                Err(error) => {
                    server.reply(session).error(error);
                    self.is_closing = true;
                }
            }
        }
        server.traffic.input_bytes += at;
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
        server.account_connection(&mut mailbox.accounted_bytes, 0);
        let (barrier, wrote) = mailbox.barrier.take().unwrap_or_default();
        drop(mailbox);
        self.hold_until(barrier, wrote);
        true
    }
}
