//! The state that the data thread's connections share: the engine, and the buffers of the connection being served.

use std::net::SocketAddr;
use std::task::{Context, Poll};

use quorate_cache_core::{DATABASES, Engine, Millis, Scout, Session, Settings};
use quorate_resp::Reply;

use super::clients::Clients;
use super::outside::{CONNECTION, Outside, PART_OF_CONNECTIONS};
use super::{Limits, Metrics, Report};
use crate::cluster::Seat;

/// The size of one socket read.
pub const SCRATCH: usize = 64 << 10;

pub struct Shard {
    pub engine: Engine,
    pub scout: Scout,
    /// The cluster node, in cluster mode.
    pub seat: Option<Seat>,
    pub clients: Clients,
    pub metrics: Metrics,
    /// The client listener's address.
    pub address: SocketAddr,
    pub since: Millis,
    /// The shared read buffer.
    pub scratch: Vec<u8>,
    /// The shared reply buffer.
    pub output: Vec<u8>,
    pub limits: Limits,
    pub outside: Outside,
    has_password: bool,
}

impl Shard {
    pub fn new(engine: Settings, limits: Limits, address: SocketAddr, metrics: Metrics) -> Self {
        let has_password = engine.password.is_some();
        // No single client may buffer more than all connections together.
        let room = (engine.memory / PART_OF_CONNECTIONS) as usize;
        let limits = Limits {
            output: limits.output.min(room),
            clients: limits.clients.min(room / CONNECTION),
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
            outside: Outside::default(),
        }
    }

    /// The request size limits for a session. They are low before authentication.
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

    /// Whether the session still has to authenticate.
    pub fn is_stranger(&self, session: &Session) -> bool {
        self.has_password && !session.is_known
    }

    /// Whether `maxclients` is exceeded.
    pub fn is_full(&self) -> bool {
        self.clients.len() > self.limits.clients
    }

    /// Waits until writes are no longer paused.
    pub fn poll_replicas(&mut self, cx: &Context<'_>) -> Poll<()> {
        match &mut self.seat {
            Some(seat) if seat.pauses_writes() => {
                seat.wake_later(cx);
                Poll::Pending
            }
            _ => Poll::Ready(()),
        }
    }

    pub fn reply(&mut self, session: &Session) -> Reply<'_> {
        Reply::new(&mut self.output, session.version)
    }

    /// Runs active expiry. Returns the time of the next tick.
    pub fn tick(&mut self, now: Millis) -> Millis {
        self.declare(now);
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
            program: self.outside.program(),
        };
        self.metrics.publish(&report);
        report
    }
}
