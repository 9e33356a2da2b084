//! The group coordinator's state for one member of a Kafka consumer group: its session, subscription and assignment.

use bytes::Bytes;
use quorate_kafka::apis::{JoinGroupRequest, JoinProtocol};

use crate::Millis;
use crate::clients::{RequestContext, RequestId};

/// Estimated memory per member or protocol, excluding its strings.
pub const OVERHEAD: usize = 256;

/// The coordinator's state for one member.
#[derive(Debug, Default)]
pub struct Member {
    /// `client.id`.
    pub client: String,
    /// Its latest JoinGroup request.
    pub caller: Option<RequestId>,
    /// Its host according to the stored group metadata. Used until it joins on this coordinator.
    pub stored_host: String,
    /// Whether it was loaded from the offsets topic and has sent no request since.
    pub is_unconfirmed: bool,
    /// `group.instance.id`. A static member keeps its assignment across restarts.
    pub instance: Option<String>,
    /// Its supported assignors, in order of preference.
    pub protocols: Vec<JoinProtocol>,
    /// Its encoded assignment.
    pub assignment: Bytes,
    pub rebalance_timeout: Millis,
    /// Its delayed JoinGroup request.
    pub pending_join: Option<RequestContext>,
    /// Its delayed SyncGroup request.
    pub pending_sync: Option<RequestContext>,
    pub session_timeout: Millis,
    /// When its session expires.
    pub expires_at: Millis,
}

impl Member {
    /// Applies a JoinGroup request.
    pub fn update(&mut self, request: JoinGroupRequest, now: Millis) {
        self.session_timeout = request.session_timeout_ms.into();
        self.rebalance_timeout = match request.rebalance_timeout_ms {
            ..0 => self.session_timeout,
            given => given.into(),
        };
        self.instance = request.instance;
        self.is_unconfirmed = false;
        self.protocols = request.protocols;
        // A slice would keep the whole request buffer alive.
        for JoinProtocol { metadata, .. } in &mut self.protocols {
            *metadata = Bytes::copy_from_slice(metadata);
        }
        self.renew_session(now);
    }

    /// Estimated memory use.
    pub fn bytes(&self) -> usize {
        let protocols = self.protocols.iter();
        let protocols = protocols.map(|one| OVERHEAD + one.name.len() + one.metadata.len());
        let instance = self.instance.as_ref().map_or(0, String::len);
        OVERHEAD + self.client.len() + instance + self.assignment.len() + protocols.sum::<usize>()
    }

    /// Renews the session.
    pub fn renew_session(&mut self, now: Millis) {
        self.expires_at = now + self.session_timeout;
    }

    /// Whether the session is valid. It does not expire while a request is delayed.
    pub fn is_alive(&self, now: Millis) -> bool {
        self.deadline().is_none_or(|due| due > now)
    }

    /// When the session expires; `None` while a request is delayed.
    pub fn deadline(&self) -> Option<Millis> {
        let waits = self.pending_join.is_some() || self.pending_sync.is_some();
        (!waits).then_some(self.expires_at)
    }

    /// Whether a join with these protocols changes nothing. A restored member has only the protocol that the group selected.
    pub fn has_protocols(&self, protocols: &[JoinProtocol]) -> bool {
        match self.caller {
            Some(_) => self.protocols == protocols,
            None => self.protocols.iter().all(|one| protocols.contains(one)),
        }
    }

    /// The host it connected from.
    pub fn host(&self, of_call: impl Fn(RequestId) -> String) -> String {
        self.caller
            .map_or_else(|| self.stored_host.clone(), of_call)
    }

    /// Whether it supports this assignor.
    pub fn supports(&self, protocol: &str) -> bool {
        self.protocols.iter().any(|known| known.name == protocol)
    }

    /// Its subscription for this assignor.
    pub fn metadata(&self, protocol: &str) -> Bytes {
        let mut protocols = self.protocols.iter();
        let found = protocols.find(|known| known.name == protocol);
        found.map_or_else(Bytes::new, |found| found.metadata.clone())
    }
}
