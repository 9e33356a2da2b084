//! The engine's state that is about clients and not about keys.

use std::collections::BTreeSet;

use crate::Settings;
use crate::acl::Acl;
use crate::blocking::BlockedClients;
use crate::command_stats::{CommandStats, LatencySpikes};
use crate::pubsub::PubSub;
use crate::push::Outbox;
use crate::session::{Session, Topic};
use crate::tracking::Tracking;

#[derive(Debug)]
pub(crate) struct Services {
    pub acl: Acl,
    /// Whether a client may find the primary without a password.
    pub is_discovery_open: bool,
    pub pubsub: PubSub,
    pub tracking: Tracking,
    pub blocked: BlockedClients,
    /// The number of clients that the server holds back for `CLIENT PAUSE`.
    pub paused_clients: usize,
    /// The clients in `MONITOR`.
    pub monitors: BTreeSet<u64>,
    pub outbox: Outbox,
    pub stats: CommandStats,
    pub spikes: LatencySpikes,
    /// The server's sections of INFO, while a transaction that contains INFO runs.
    pub server_info: Vec<crate::Section>,
    /// The highest memory use at a tick or a `MEMORY STATS`.
    pub peak_memory_bytes: u64,
}

impl Services {
    pub fn new(settings: &Settings) -> Self {
        Self {
            acl: Acl::new(settings.password.as_deref()),
            is_discovery_open: settings.is_discovery_open,
            pubsub: PubSub::default(),
            tracking: Tracking::default(),
            blocked: BlockedClients::default(),
            paused_clients: 0,
            monitors: BTreeSet::new(),
            outbox: Outbox::default(),
            stats: CommandStats::default(),
            spikes: LatencySpikes::default(),
            server_info: Vec::new(),
            peak_memory_bytes: 0,
        }
    }

    pub fn record_memory(&mut self, used_bytes: u64) {
        self.peak_memory_bytes = self.peak_memory_bytes.max(used_bytes);
    }

    /// Ends everything that a client has registered for.
    pub fn release(&mut self, session: &mut Session) {
        for topic in Topic::ALL {
            for name in session.subscriptions[topic as usize].clone() {
                self.pubsub.unsubscribe(session, topic, &name);
            }
        }
        self.tracking.disable(session.id);
        self.blocked.remove(session.id);
        self.monitors.remove(&session.id);
    }
}
