//! What the connections of the data thread share: the engine, and buffers that only who is being answered needs.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll};

use bytes::Bytes;
use quorate_cache_core::{DATABASES, Engine, Millis, Scout, Session, Settings};
use quorate_resp::Reply;

use super::clients::Clients;
use super::{Limits, Metrics, Report};
use crate::cluster::Seat;

/// What is read at once.
const SCRATCH: usize = 64 << 10;
/// What a connection takes that is idle: its task, and the kernel's part is not ours.
const CONNECTION: usize = 2 << 10;
/// So much of the memory connections may take; beyond it they lose what they wait for, and the keys stay.
const PART_OF_CONNECTIONS: u64 = 4;
/// So much more than the engine knows of may be held until the next tick.
const UNDECLARED: u64 = 1 << 20;

pub struct Shard {
    pub engine: Engine,
    pub scout: Scout,
    /// Its place, where it is one of many.
    pub seat: Option<Seat>,
    pub clients: Clients,
    pub metrics: Metrics,
    /// Where clients connect to.
    pub address: SocketAddr,
    pub since: Millis,
    /// What was just read.
    pub scratch: Vec<u8>,
    /// Replies to it.
    pub output: Vec<u8>,
    pub limits: Limits,
    has_password: bool,
    /// What the buffers of all connections take.
    held: usize,
    /// What replies take that other threads have.
    lent: Arc<AtomicUsize>,
}

/// See [`Shard::lend`].
struct Lent {
    bytes: Vec<u8>,
    of: Arc<AtomicUsize>,
}

impl AsRef<[u8]> for Lent {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        self.of.fetch_sub(self.bytes.len(), Relaxed);
    }
}

impl Shard {
    pub fn new(engine: Settings, limits: Limits, address: SocketAddr, metrics: Metrics) -> Self {
        let has_password = engine.password.is_some();
        // More than all connections together may hold could not wait for one.
        let room = (engine.memory / PART_OF_CONNECTIONS) as usize;
        let limits = Limits {
            output: limits.output.min(room),
            ..limits
        };
        let mut engine = Engine::new(engine);
        engine.limit(limits.value, limits.output);
        engine.admits(limits.clients);
        Self {
            has_password,
            engine,
            scout: Scout::default(),
            seat: None,
            clients: Clients::default(),
            metrics,
            address,
            since: super::now(),
            scratch: vec![0; SCRATCH],
            output: Vec::new(),
            limits,
            held: 0,
            lent: Arc::default(),
        }
    }

    /// How large a request may be; of one who has yet to say the password it must be small.
    pub fn grammar(&self, session: &Session) -> quorate_resp::Limits {
        if self.is_stranger(session) {
            return quorate_resp::Limits::STRANGER;
        }
        quorate_resp::Limits {
            bulk: self.limits.value.max(self.limits.key),
            request: self.limits.request,
            ..quorate_resp::Limits::default()
        }
    }

    /// Whether somebody has yet to say the password.
    pub fn is_stranger(&self, session: &Session) -> bool {
        self.has_password && !session.is_known
    }

    /// Whether there are more clients than may be.
    pub fn is_full(&self) -> bool {
        self.clients.len() > self.limits.clients
    }

    /// Waits until replicas can take more writes.
    pub fn poll_replicas(&mut self, cx: &Context<'_>) -> Poll<()> {
        match &mut self.seat {
            Some(seat) if seat.is_ahead() => {
                seat.wake_later(cx);
                Poll::Pending
            }
            _ => Poll::Ready(()),
        }
    }

    pub fn reply(&mut self, session: &Session) -> Reply<'_> {
        Reply::new(&mut self.output, session.version)
    }

    /// A connection's buffers take so much now, and took `before`. False when that is too much.
    pub fn hold(&mut self, before: &mut usize, now: usize) -> bool {
        let held = self.held - *before + now;
        if now > *before && !self.has_room(now - *before) {
            self.held -= std::mem::take(before);
            return false;
        }
        (self.held, *before) = (held, now);
        self.make_room();
        true
    }

    /// Hands the output to another thread. It counts as a connection's until it is dropped there; none if that is too much.
    pub fn lend(&mut self) -> Option<Bytes> {
        let bytes = std::mem::take(&mut self.output);
        if bytes.len() <= CONNECTION {
            return Some(bytes.into());
        }
        self.has_room(bytes.len()).then(|| {
            self.lent.fetch_add(bytes.len(), Relaxed);
            let of = Arc::clone(&self.lent);
            Bytes::from_owner(Lent { bytes, of })
        })
    }

    fn has_room(&self, more: usize) -> bool {
        let held = self.held + self.lent.load(Relaxed) + more;
        held as u64 <= self.engine.ledger().budget / PART_OF_CONNECTIONS
    }

    /// What is held of the budget outside the engine.
    fn outside(&self) -> u64 {
        let connections = self.held + self.lent.load(Relaxed) + self.clients.len() * CONNECTION;
        let backlog = self.seat.as_ref().map_or(0, |seat| seat.node().held());
        (connections + SCRATCH) as u64 + backlog
    }

    /// Lets keys go for what has grown much: by the next tick connections may have taken all of their part.
    pub fn make_room(&mut self) {
        if self.outside() > self.engine.ledger().declared + UNDECLARED {
            self.engine.declare(self.outside());
            if let Some(seat) = &mut self.seat {
                seat.executed(&mut self.engine, super::now());
            }
        }
    }

    /// Expires what is due. When it wants to be called next.
    pub fn tick(&mut self, now: Millis) -> Millis {
        self.engine.declare(self.outside());
        let next = self.engine.tick(now);
        if let Some(seat) = &mut self.seat {
            seat.executed(&mut self.engine, now);
        }
        next
    }

    pub fn report(&self) -> Report {
        let report = Report {
            ledger: self.engine.ledger(),
            statistics: *self.engine.statistics(),
            keys: (0..DATABASES)
                .map(|database| self.engine.len(database) as u64)
                .sum(),
            hot_keys: self.engine.count_hot_keys() as u64,
            clients: self.clients.len() as u64,
        };
        self.metrics.publish(&report);
        report
    }
}
