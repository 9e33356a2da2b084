//! A member of a group.

use bytes::Bytes;
use quorate_kafka::apis::{JoinGroupRequest, JoinProtocol};

use crate::Millis;
use crate::clients::{Call, Ticket};

/// What a member, or a way to share the work, takes beside its words.
pub const OVERHEAD: usize = 256;

/// A member.
#[derive(Debug, Default)]
pub struct Member {
    /// What its client calls itself.
    pub client: String,
    /// The request by which it came last.
    pub caller: Option<Ticket>,
    /// Its host according to the stored group metadata. Used until it joins on this coordinator.
    pub stored_host: String,
    /// The name of a static member, which keeps its place while it is away.
    pub instance: Option<String>,
    /// The ways to share the work that it knows, the best first.
    pub protocols: Vec<JoinProtocol>,
    /// What it does.
    pub part: Bytes,
    /// How long the others wait for it.
    pub patience: Millis,
    /// It waits for the next generation.
    pub joins: Option<Call>,
    /// It waits for its part.
    pub syncs: Option<Call>,
    /// When it is silent for so long, it is gone.
    pub session: Millis,
    /// When its session expires.
    pub gone_at: Millis,
}

impl Member {
    /// What it says of itself when it joins.
    pub fn update(&mut self, request: JoinGroupRequest, now: Millis) {
        self.session = request.session_timeout_ms.into();
        self.patience = match request.rebalance_timeout_ms {
            ..0 => self.session,
            given => given.into(),
        };
        self.instance = request.instance;
        self.protocols = request.protocols;
        // A part of a request would keep all of it in memory.
        for JoinProtocol { metadata, .. } in &mut self.protocols {
            *metadata = Bytes::copy_from_slice(metadata);
        }
        self.seen(now);
    }

    /// The memory that it takes.
    pub fn bytes(&self) -> usize {
        let protocols = self.protocols.iter();
        let protocols = protocols.map(|one| OVERHEAD + one.name.len() + one.metadata.len());
        let instance = self.instance.as_ref().map_or(0, String::len);
        OVERHEAD + self.client.len() + instance + self.part.len() + protocols.sum::<usize>()
    }

    /// It has said something.
    pub fn seen(&mut self, now: Millis) {
        self.gone_at = now + self.session;
    }

    /// Whether it is still there. While it waits it need not say so.
    pub fn is_alive(&self, now: Millis) -> bool {
        self.due().is_none_or(|due| due > now)
    }

    /// When it is gone, unless it says something.
    pub fn due(&self) -> Option<Millis> {
        let waits = self.joins.is_some() || self.syncs.is_some();
        (!waits).then_some(self.gone_at)
    }

    /// Whether a join with these protocols changes nothing. A restored member has only the protocol that the group selected.
    pub fn has_protocols(&self, protocols: &[JoinProtocol]) -> bool {
        match self.caller {
            Some(_) => self.protocols == protocols,
            None => self.protocols.iter().all(|one| protocols.contains(one)),
        }
    }

    /// The host it connected from.
    pub fn host(&self, of_call: impl Fn(Ticket) -> String) -> String {
        self.caller
            .map_or_else(|| self.stored_host.clone(), of_call)
    }

    /// Whether it knows this way to share the work.
    pub fn speaks(&self, protocol: &str) -> bool {
        self.protocols.iter().any(|known| known.name == protocol)
    }

    /// What the leader must know of it.
    pub fn metadata(&self, protocol: &str) -> Bytes {
        let mut protocols = self.protocols.iter();
        let found = protocols.find(|known| known.name == protocol);
        found.map_or_else(Bytes::new, |found| found.metadata.clone())
    }
}
