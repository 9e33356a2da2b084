//! The state that all Redis connections of a Cache server share: the storage engine, and the buffers of the connection being
//! served.

use std::cell::RefCell;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::rc::Weak;
use std::task::{Context, Poll, Waker};

use quorate_cache_core::{DATABASES, Engine, Millis, Prefetcher, Session, Settings};
use quorate_resp::Reply;
use quorate_server_base::client_memory::ClientMemory;
use tokio::sync::watch;

use super::clients::Clients;
use super::external_memory::{CONNECTIONS_DIVISOR, ExternalMemory, IDLE_CONNECTION_BYTES};
use super::snapshot_state::Snapshots;
use super::uploads::UploadQueue;
use super::{Limits, Metrics, Report};
use crate::backends::Backends;
use crate::cluster::NodeDriver;

/// The size of one socket read.
pub const READ_BUFFER_BYTES: usize = 64 << 10;

pub struct Server {
    pub engine: Engine,
    pub prefetcher: Prefetcher,
    /// The cluster node, in cluster mode.
    pub driver: Option<NodeDriver>,
    pub clients: Clients,
    pub metrics: Metrics,
    /// The client listener's address.
    pub address: SocketAddr,
    pub started_at: Millis,
    /// The shared read buffer.
    pub read_buffer: Vec<u8>,
    /// The shared reply buffer.
    pub output: Vec<u8>,
    pub limits: Limits,
    pub external: ExternalMemory,
    pub uploads: UploadQueue,
    pub backends: Backends,
    pub snapshots: Snapshots,
    /// The requests to origins that are in flight, by key.
    pub fetches: HashMap<Vec<u8>, watch::Receiver<Result<(), String>>>,
    /// For starting tasks that use the server.
    pub this: Weak<RefCell<Server>>,
    /// The map version, and whether the lease was missing, when waiting clients were last checked.
    pub topology: (u64, bool),
    /// The tasks that wait for the end of `CLIENT PAUSE`.
    pub paused: Vec<Waker>,
    pub traffic: Traffic,
    pub run_id: u128,
}

/// The clients' traffic, for `INFO`.
#[derive(Default)]
pub struct Traffic {
    pub input_bytes: usize,
    pub output_bytes: usize,
    pub commands_per_second: u64,
    /// The start of the current second, and the number of commands until then.
    sample: (Millis, u64),
}

impl Server {
    pub fn new(
        engine: Settings,
        limits: Limits,
        client_memory: &ClientMemory,
        address: SocketAddr,
        metrics: Metrics,
    ) -> Self {
        // No single client may buffer more than all connections together.
        let connection_budget = (engine.memory / CONNECTIONS_DIVISOR) as usize;
        let limits = Limits {
            output: limits.output.min(connection_budget),
            clients: limits
                .clients
                .min(connection_budget / IDLE_CONNECTION_BYTES),
            ..limits
        };
        let mut engine = Engine::new(engine);
        engine.set_size_limits(limits.value, limits.output);
        engine.set_max_clients(limits.clients);
        Self {
            backends: Backends::default(),
            snapshots: Snapshots::default(),
            fetches: HashMap::new(),
            this: Weak::new(),
            topology: (0, false),
            paused: Vec::new(),
            traffic: Traffic::default(),
            run_id: fastrand::u128(..),
            engine,
            prefetcher: Prefetcher::default(),
            driver: None,
            clients: Clients::default(),
            metrics,
            address,
            started_at: super::now(),
            read_buffer: vec![0; READ_BUFFER_BYTES],
            output: Vec::new(),
            limits,
            external: ExternalMemory::new(client_memory),
            uploads: UploadQueue::default(),
        }
    }

    /// The request size limits for a session. They are low before authentication.
    pub fn parser_limits(&self, session: &Session) -> quorate_resp::Limits {
        if self.needs_auth(session) {
            return quorate_resp::Limits::UNAUTHENTICATED;
        }
        quorate_resp::Limits {
            bulk: self.limits.value.max(self.limits.key),
            request: self.limits.request,
            ..quorate_resp::Limits::default()
        }
    }

    /// Whether the session still has to authenticate.
    pub fn needs_auth(&self, session: &Session) -> bool {
        self.engine.needs_auth(session)
    }

    /// Waits until writes are no longer paused.
    pub fn poll_writable(&mut self, cx: &Context<'_>) -> Poll<()> {
        if self.engine.is_paused(super::now()) {
            self.wake_after_pause(cx);
            return Poll::Pending;
        }
        if self.persistence_pauses_writes() {
            self.snapshots.wake_later(cx);
            return Poll::Pending;
        }
        match &mut self.driver {
            Some(driver) if driver.pauses_writes() => {
                driver.wake_later(cx);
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
        self.report_external_bytes(now);
        self.check_uploads(now);
        self.abandon_stalled_snapshot();
        let next = self.engine.tick(now);
        let ((since, before), commands) = (self.traffic.sample, self.engine.statistics().commands);
        if let elapsed @ 1000.. = now.abs_diff(since) {
            self.traffic.commands_per_second = commands.saturating_sub(before) * 1000 / elapsed;
            self.traffic.sample = (now, commands);
        }
        self.on_executed(now);
        // The state of the disk also changes without a write.
        self.snapshots.log_needed.notify_one();
        match self.external.defragmenter.is_active() {
            true => next.min(now + super::rss::SAMPLE_INTERVAL),
            false => next,
        }
    }

    pub fn report(&self) -> Report {
        let node = self.driver.as_ref().map(|driver| driver.node());
        let report = Report {
            transfers: node.map(|it| it.transfer_statistics()).unwrap_or_default(),
            copied_bytes: node.and_then(|it| it.copied_bytes()),
            memory: self.engine.memory_usage(),
            statistics: *self.engine.statistics(),
            keys: (0..DATABASES)
                .map(|database| self.engine.len(database) as u64)
                .sum(),
            hot_keys: self.engine.count_hot_keys() as u64,
            clients: self.clients.len() as u64,
            program: self.external.process_overhead_bytes(),
        };
        self.metrics.publish(&report);
        report
    }
}
