//! Tracks which members have been sent all their counters during one handover.

use std::collections::{BTreeMap, BTreeSet};

use crate::planted::planted;

/// The delivery state of one handover. A connection is identified by its generation.
#[derive(Debug)]
pub struct Handover {
    /// The connection to each peer when the handover began.
    connections: BTreeMap<String, u64>,
    recipients: BTreeSet<String>,
    /// The recipients for which a chunk could not be queued.
    pub unreached: BTreeSet<String>,
}

impl Handover {
    /// Begins a handover on these connections.
    #[must_use]
    pub fn new(connections: BTreeMap<String, u64>) -> Self {
        Self {
            connections,
            recipients: BTreeSet::new(),
            unreached: BTreeSet::new(),
        }
    }

    /// Records the recipients of chunks that are about to be sent.
    pub fn add_recipients(&mut self, chunks: &[(String, Vec<u8>)]) {
        let names = chunks.iter().map(|(recipient, _)| recipient.clone());
        self.recipients.extend(names);
    }

    /// The peers that get an acknowledgement of the ring.
    pub fn peers(&self) -> impl Iterator<Item = &String> {
        self.connections.keys()
    }

    /// Whether a completion notice on `connection` would follow all of the peer's chunks. If the
    /// connection was replaced, some may have been lost.
    #[must_use]
    pub fn has_reached(&self, peer: &str, connection: u64) -> bool {
        if planted!(CompletesAfterLostChunk) {
            return true;
        }
        !self.unreached.contains(peer) && self.connections.get(peer) == Some(&connection)
    }

    /// The recipients that may confirm their chunks, each with the connection that carried them.
    pub fn recipients_to_confirm(&self) -> impl Iterator<Item = (&String, u64)> {
        let reached = self.recipients.difference(&self.unreached);
        reached.filter_map(|name| Some((name, *self.connections.get(name)?)))
    }
}
