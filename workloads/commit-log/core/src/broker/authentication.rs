//! The broker's users and sessions, and its handlers for Kafka's SaslHandshake and SaslAuthenticate.

use std::sync::Arc;

use bytes::Bytes;
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::Broker;
use crate::Millis;
use crate::clients::{ClientId, RequestContext};
use crate::security::{Access, Identity, Policy, Session, Users};

impl Broker {
    /// Makes every client authenticate, and applies the ACLs.
    pub fn require_authentication(&mut self, policy: Policy) {
        self.policy = Some(policy);
    }

    /// Replaces the users. Connections whose password has changed or is gone are closed.
    pub fn set_users(&mut self, users: Users) {
        self.clients.revoke(|session| session.is_revoked(&users));
        self.users = users;
    }

    fn allows_anonymous(&self) -> bool {
        self.policy.is_none() || self.users.allows_anonymous
    }

    /// Whether a connection may send requests other than those that authenticate it.
    pub fn is_authenticated(&self, client: ClientId) -> bool {
        self.allows_anonymous()
            || self.clients.session(client).is_some_and(|session| {
                session.identity.user.is_some() || session.identity.is_broker
            })
    }

    /// Whether SASL has failed on a connection.
    pub fn has_failed_authentication(&self, client: ClientId) -> bool {
        self.clients
            .session(client)
            .is_some_and(Session::has_failed)
    }

    /// Until when a quota holds back a connection's next request.
    pub fn muted_until(&self, client: ClientId) -> Millis {
        self.clients.muted_until(client)
    }

    /// The permissions of an HTTP client that has authenticated as `user`; `None` if it needed to
    /// authenticate and has not.
    pub fn log_in(&self, user: Option<String>) -> Option<Access> {
        (self.allows_anonymous() || user.is_some()).then(|| {
            self.access(Arc::new(Identity {
                user,
                ..Identity::default()
            }))
        })
    }

    pub(super) fn access(&self, identity: Arc<Identity>) -> Access {
        let is_exempt = identity.user.is_none() && self.users.allows_anonymous;
        Access::new(
            self.policy.as_ref().filter(|_| !is_exempt),
            identity,
            Arc::clone(self.cluster_metadata()),
        )
    }

    /// The permissions of a request's sender.
    pub(super) fn access_of(&self, call: &RequestContext) -> Access {
        self.access(
            self.clients
                .session(call.request_id.client)
                .map_or_else(Arc::default, |session| Arc::clone(&session.identity)),
        )
    }

    pub(super) fn sasl_handshake(
        &mut self,
        request: &SaslHandshakeRequest,
        call: &RequestContext,
    ) -> SaslHandshakeResponse {
        match self.policy {
            Some(_) => self
                .clients
                .session_mut(call.request_id.client)
                .handshake(&request.mechanism, call.version),
            None => SaslHandshakeResponse {
                error: ErrorCode::ILLEGAL_SASL_STATE,
                mechanisms: Vec::new(),
            },
        }
    }

    pub(super) fn sasl_authenticate(
        &mut self,
        request: &SaslAuthenticateRequest,
        call: &RequestContext,
    ) -> SaslAuthenticateResponse {
        match self.sasl_token(call.request_id.client, &request.token) {
            Some(token) => SaslAuthenticateResponse {
                token,
                ..Default::default()
            },
            None => SaslAuthenticateResponse {
                error: ErrorCode::SASL_AUTHENTICATION_FAILED,
                message: Some("Authentication failed: invalid user name or password".into()),
                ..Default::default()
            },
        }
    }

    pub(super) fn sasl_token(&mut self, client: ClientId, token: &[u8]) -> Option<Bytes> {
        self.clients
            .session_mut(client)
            .authenticate(token, &self.users, client)
    }
}
