//! A consumer group member.

use bytes::Bytes;
use quorate_kafka::apis::{JoinGroupRequest, JoinProtocol};

use crate::Millis;
use crate::clients::{Call, Ticket};

/// Estimated memory per member or protocol, excluding its strings.
pub const OVERHEAD: usize = 256;

/// The coordinator's state for one member.
#[derive(Debug, Default)]
pub struct Member {
    /// `client.id`.
    pub client: String,
    /// Its latest JoinGroup request.
    pub caller: Option<Ticket>,
    /// Its host according to the stored group metadata. Used until it joins on this coordinator.
    pub stored_host: String,
    /// `group.instance.id`. A static member keeps its assignment across restarts.
    pub instance: Option<String>,
    /// Its supported assignors, in order of preference.
    pub protocols: Vec<JoinProtocol>,
    /// Its encoded assignment.
    pub part: Bytes,
    /// The rebalance timeout.
    pub patience: Millis,
    /// Its delayed JoinGroup request.
    pub joins: Option<Call>,
    /// Its delayed SyncGroup request.
    pub syncs: Option<Call>,
    /// The session timeout.
    pub session: Millis,
    /// When its session expires.
    pub gone_at: Millis,
}

impl Member {
    /// Applies a JoinGroup request.
    pub fn update(&mut self, request: JoinGroupRequest, now: Millis) {
        self.session = request.session_timeout_ms.into();
        self.patience = match request.rebalance_timeout_ms {
            ..0 => self.session,
            given => given.into(),
        };
        self.instance = request.instance;
        self.protocols = request.protocols;
        // A slice would keep the whole request buffer alive.
        for JoinProtocol { metadata, .. } in &mut self.protocols {
            *metadata = Bytes::copy_from_slice(metadata);
        }
        self.seen(now);
    }

    /// Estimated memory use.
    pub fn bytes(&self) -> usize {
        let protocols = self.protocols.iter();
        let protocols = protocols.map(|one| OVERHEAD + one.name.len() + one.metadata.len());
        let instance = self.instance.as_ref().map_or(0, String::len);
        OVERHEAD + self.client.len() + instance + self.part.len() + protocols.sum::<usize>()
    }

    /// Renews the session.
    pub fn seen(&mut self, now: Millis) {
        self.gone_at = now + self.session;
    }

    /// Whether the session is valid. It does not expire while a request is delayed.
    pub fn is_alive(&self, now: Millis) -> bool {
        self.due().is_none_or(|due| due > now)
    }

    /// When the session expires; `None` while a request is delayed.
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

    /// Whether it supports this assignor.
    pub fn speaks(&self, protocol: &str) -> bool {
        self.protocols.iter().any(|known| known.name == protocol)
    }

    /// Its subscription for this assignor.
    pub fn metadata(&self, protocol: &str) -> Bytes {
        let mut protocols = self.protocols.iter();
        let found = protocols.find(|known| known.name == protocol);
        found.map_or_else(Bytes::new, |found| found.metadata.clone())
    }
}
