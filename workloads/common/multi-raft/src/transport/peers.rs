//! The outgoing side of the Raft transport: one [`PeerSender`] per peer, started on the first message.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_multi_raft_core::Input;
use quorate_raft::{MemberAddress, MemberId};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

use super::outbox::{Outbox, Outgoing, refuse_unsent};
use super::sender::PeerSender;
use crate::events::{Event, Events};
use crate::metrics::{Metrics, PeerMetrics};
use crate::options::Options;

/// Idle timeout for a peer that is in no configuration, such as a joining member's leader or a removed member.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The outgoing connections to all peers in use.
pub(crate) struct Peers {
    options: Arc<Options>,
    me: MemberId,
    events: Events,
    metrics: Arc<Metrics>,
    known: BTreeMap<MemberId, Peer>,
    senders: JoinSet<()>,
}

struct Peer {
    member_address: MemberAddress,
    address_updates: watch::Sender<MemberAddress>,
    outbox: Arc<Outbox>,
    reconnect: Arc<Notify>,
    sender: tokio::task::AbortHandle,
    metrics: PeerMetrics,
    used: Instant,
    /// When dropped messages were last reported to the groups.
    drop_reported: Option<Instant>,
}

impl Peers {
    pub(crate) fn new(
        options: Arc<Options>,
        me: MemberId,
        events: Events,
        metrics: Arc<Metrics>,
    ) -> Self {
        Self {
            options,
            me,
            events,
            metrics,
            known: BTreeMap::new(),
            senders: JoinSet::new(),
        }
    }

    /// Queues a message for the peer, or drops it and notifies the groups. Never blocks.
    pub(crate) fn send(&mut self, to: MemberId, member_address: MemberAddress, message: Outgoing) {
        if !self.known.contains_key(&to) {
            let peer = self.spawn_sender(to, member_address.clone());
            self.known.insert(to, peer);
        }
        let Some(peer) = self.known.get_mut(&to) else {
            return;
        };
        if peer.member_address != member_address {
            peer.member_address = member_address.clone();
            peer.address_updates.send_replace(member_address);
        }
        peer.used = Instant::now();
        if let Err(unsent) = peer.outbox.push(message) {
            peer.metrics.dropped.inc();
            refuse_unsent(to, &peer.member_address, *unsent, &self.events);
            // Rate-limited, because a group may react by sending again, which would loop forever.
            if peer
                .drop_reported
                .is_none_or(|reported| reported.elapsed() >= self.options.core.heartbeat_interval)
            {
                peer.drop_reported = Some(peer.used);
                self.events.send(Event::Input(Input::Dropped(to)));
            }
        }
    }

    /// Skips the reconnect backoff for a peer that has just connected to this member.
    pub(crate) fn reconnect_now(&self, id: MemberId) {
        if let Some(peer) = self.known.get(&id) {
            peer.reconnect.notify_one();
        }
    }

    /// Closes idle connections to peers that are not `wanted`.
    pub(crate) fn retain(&mut self, wanted: impl Fn(MemberId) -> bool) {
        self.known.retain(|id, peer| {
            let keep = wanted(*id) || peer.used.elapsed() < IDLE_TIMEOUT;
            if !keep {
                peer.sender.abort();
                tracing::info!(peer = %id, name = peer.member_address.name, "connection to a former member ended");
            }
            keep
        });
        while self.senders.try_join_next().is_some() {}
    }

    fn spawn_sender(&mut self, to: MemberId, member_address: MemberAddress) -> Peer {
        let outbox = Arc::new(Outbox::new(self.options.transport));
        let reconnect_signal = Arc::new(Notify::new());
        let metrics = self.metrics.peer(&member_address.name);
        let (moved, watched) = watch::channel(member_address.clone());
        let sender = PeerSender {
            options: Arc::clone(&self.options),
            me: self.me,
            peer: to,
            member_address: watched,
            outbox: Arc::clone(&outbox),
            reconnect: Arc::clone(&reconnect_signal),
            events: self.events.clone(),
            metrics: metrics.clone(),
        };
        Peer {
            member_address,
            address_updates: moved,
            outbox,
            reconnect: reconnect_signal,
            sender: self.senders.spawn(sender.run()),
            metrics,
            used: Instant::now(),
            drop_reported: None,
        }
    }
}
