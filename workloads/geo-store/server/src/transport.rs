//! Carries the state machine's messages: one outbound link per peer, and a listener that feeds the driver's inbox.

use std::collections::HashMap;
use std::future::pending;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::FutureExt;
use prometheus::{IntCounter, IntCounterVec, Opts};
use quorate_geo_store_core::node::{BUSY_INTERVAL, Input, MAX_MESSAGE_BYTES, MemberId};
use quorate_geo_store_core::redis;
use quorate_member_runtime::bus::read_all;
use quorate_member_runtime::link::{Link, LinkLimits};
use quorate_member_runtime::peer::PeerConfig;
use quorate_server_base::metrics::{Registry, register};
use quorate_server_base::refusals::{self, Cause};
use quorate_wire::geo_store::Topology;
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::inbox::Inbox;

/// A connection attempt is abandoned after this long, so that the next one starts soon after a partition ends.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The limit on inbound connections. It leaves room for those that a partition has left half open.
const MAX_INBOUND_CONNECTIONS: usize = 2048;
/// The bytes queued per peer. Beyond them messages are dropped, and the state machine sends them again.
const LINK_LIMITS: LinkLimits = LinkLimits::messages(8 << 20);
/// The minimum time between two warnings about refused peers.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The outbound links. They are opened on demand.
pub struct Transport {
    config: PeerConfig,
    inbox: Inbox,
    peers: HashMap<MemberId, Peer>,
    /// What is sent while a slow script blocks the driver.
    busy_notices: watch::Sender<Vec<(Arc<Link>, Bytes)>>,
    sent_bytes: IntCounterVec,
    dropped_messages: IntCounter,
}

struct Peer {
    address: String,
    link: Arc<Link>,
    sent_bytes: IntCounter,
}

impl Transport {
    /// Creates a transport that reports failed connections to `inbox`.
    pub fn new(config: PeerConfig, inbox: Inbox, registry: &Registry) -> prometheus::Result<Self> {
        Ok(Self {
            config,
            inbox,
            peers: HashMap::new(),
            busy_notices: watch::Sender::default(),
            sent_bytes: sent_bytes(registry)?,
            dropped_messages: dropped_messages(registry)?,
        })
    }

    /// The listener's task. While the inbox is full it stops reading, which slows the peers down through TCP.
    /// A message may also carry a script's reply of `max_reply_bytes`.
    pub fn listen(
        &self,
        listener: TcpListener,
        max_reply_bytes: usize,
    ) -> impl Future<Output = ()> + use<> {
        let max_bytes = MAX_MESSAGE_BYTES + max_reply_bytes;
        let (config, inbox) = (self.config.clone(), self.inbox.clone());
        let acceptor = config.acceptor(listener, MAX_INBOUND_CONNECTIONS);
        let warned_at = Arc::new(Mutex::new(None));
        let connections = acceptor.run(pending(), move |incoming| {
            let (config, inbox, warned_at) = (config.clone(), inbox.clone(), warned_at.clone());
            async move {
                let (from, inbox) = (incoming.from, &inbox);
                let deliver = |message| async move {
                    inbox.send(Input::Message(message)).await;
                    Ok(())
                };
                let ended = read_all(config, incoming, max_bytes, deliver).await;
                ended.inspect_err(|error| {
                    if error.kind() == io::ErrorKind::Other && may_warn(&warned_at) {
                        tracing::warn!(%from, %error, "refused a peer; all members need the same store ID");
                    }
                })
            }
        });
        connections.map(drop)
    }

    /// Sets the notices that [`Self::notify_while_busy`] sends.
    pub fn set_busy_notices<'a>(&self, notices: impl Iterator<Item = (&'a MemberId, Bytes)>) {
        let link = |to: &MemberId| Some(Arc::clone(&self.peers.get(to)?.link));
        let notices = notices.filter_map(|(to, notice)| Some((link(to)?, notice)));
        self.busy_notices.send_replace(notices.collect());
    }

    /// The task that tells the peers that this member is up, while a slow script blocks the driver.
    pub fn notify_while_busy(&self, redis: Arc<redis::Shared>) -> impl Future<Output = ()> + use<> {
        let notices = self.busy_notices.subscribe();
        async move {
            loop {
                tokio::time::sleep(BUSY_INTERVAL).await;
                if redis.is_busy() {
                    // The aborts of a slow script are further apart than lasting refusals may be.
                    refusals::prolong(Cause::ScriptLimit);
                    for (link, notice) in notices.borrow().iter() {
                        link.send(notice.clone());
                    }
                }
            }
        }
    }

    /// Queues a message. It is lost if the peer has no address, is unreachable or does not keep up.
    pub fn send(&mut self, topology: &Topology, to: MemberId, message: Bytes) {
        if !self.peers.contains_key(&to)
            && let Some(address) = topology.address(&to.region, to.ordinal)
        {
            let peer = self.connect(&to, address);
            self.peers.insert(to.clone(), peer);
        }
        let bytes = message.len() as u64;
        if let Some(peer) = self.peers.get(&to)
            && peer.link.send(message)
        {
            peer.sent_bytes.inc_by(bytes);
        } else {
            self.dropped_messages.inc();
            tracing::debug!(%to, "dropped a message: the peer has no address, or its queue is full");
        }
    }

    /// Closes the links whose address has changed or is gone.
    pub fn retain(&mut self, topology: &Topology) {
        let address = |id: &MemberId| topology.address(&id.region, id.ordinal);
        self.peers
            .retain(|id, peer| address(id).as_ref() == Some(&peer.address));
    }

    fn connect(&self, to: &MemberId, address: String) -> Peer {
        let (inbox, id) = (self.inbox.clone(), to.clone());
        let on_failure = move || {
            let (inbox, id) = (inbox.clone(), id.clone());
            async move { inbox.send(Input::Disconnected(id)).await }
        };
        let config = self.config.clone();
        Peer {
            link: Arc::new(Link::spawn(
                config,
                address.clone(),
                LINK_LIMITS,
                on_failure,
            )),
            address,
            sent_bytes: self.sent_bytes.with_label_values(&[&*to.region]),
        }
    }
}

fn may_warn(warned_at: &Mutex<Option<Instant>>) -> bool {
    let mut warned_at = warned_at.lock().unwrap_or_else(PoisonError::into_inner);
    let is_due = warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
    if is_due {
        *warned_at = Some(Instant::now());
    }
    is_due
}

/// Creates and registers the count of the messages that were not queued.
pub fn dropped_messages(registry: &Registry) -> prometheus::Result<IntCounter> {
    let name = "quorate_geo_store_replication_dropped_messages_total";
    let help = "Messages to other members that had no address or did not fit the queue";
    register(registry, IntCounter::new(name, help))
}

/// Creates and registers the count of the bytes that were queued.
pub fn sent_bytes(registry: &Registry) -> prometheus::Result<IntCounterVec> {
    let help = "Bytes of messages to other members";
    let sent_bytes = IntCounterVec::new(
        Opts::new("quorate_geo_store_replication_sent_bytes_total", help),
        &["to_region"],
    );
    register(registry, sent_bytes)
}
