//! Keeps a member's place as the first replica while a slow script blocks its steps.
//!
//! Its peers would take it for dead, and run the retries of the same script on another replica. So
//! the caller sends them notices from another thread, while [`crate::redis::Shared::is_busy`].

use std::time::Duration;

use bytes::Bytes;
use quorate_store::Read;

use super::io::MemberId;
use super::message::{self, Message};
use super::state::Node;
use crate::api::Command;

/// How often a busy member sends its notices.
pub const BUSY_INTERVAL: Duration = Duration::from_millis(500);
/// How long a notice shows that its sender is up.
const BUSY_TIMEOUT: Duration = Duration::from_secs(2);
/// A slow step's request gets this many times the step's duration: to run, to be stored, and for
/// both again on the other replicas.
pub(super) const TIMEOUT_FACTOR: u32 = 4;

impl<S: Read> Node<S> {
    /// The notice for each other member of the region.
    pub fn busy_notices(&self) -> impl Iterator<Item = (&MemberId, Bytes)> {
        let (actor, moved) = (self.config.replica.actor, self.replica.moved());
        let peers = self.peers.iter().filter(|peer| self.is_local(peer));
        peers.map(move |peer| {
            let notice = Message::Busy(());
            let notice = message::encode(&self.config.me, actor, moved, &peer.id, notice);
            (&peer.id, notice)
        })
    }

    pub(super) fn on_busy(&mut self, from: usize) {
        let peer = &mut self.peers[from];
        peer.busy_until = self.now.monotonic + BUSY_TIMEOUT;
        for (ordinal, accepted) in self.pending.forwarded.values_mut() {
            // The replica still refuses to start a request after its original deadline.
            if *ordinal == peer.id.ordinal && matches!(accepted.request.command, Command::Redis(_))
            {
                // A member stays busy for twice as long as its step.
                accepted.at += BUSY_INTERVAL * TIMEOUT_FACTOR / 2;
            }
        }
    }
}
