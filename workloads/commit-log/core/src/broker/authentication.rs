//! The broker's users and sessions, and its handlers for Kafka's SaslHandshake and SaslAuthenticate.

use std::sync::Arc;

use bytes::Bytes;
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::{BadRequest, Broker};
use crate::Millis;
use crate::clients::{ClientId, RequestContext, RequestId};
use crate::planted::planted;
use crate::security::{
    Access, BearerToken, Identity, Passwords, Policy, SaslStep, Session, Users, VerifiedToken,
};

/// An OAUTHBEARER login that waits for the shell, which has the issuer's keys.
pub struct TokenLogin {
    bearer: BearerToken,
    request_id: RequestId,
    /// `None` after a handshake of version 0, whose messages have no header.
    call: Option<RequestContext>,
}

impl TokenLogin {
    /// The token to verify.
    pub fn token(&self) -> &str {
        &self.bearer.token
    }
}

impl Broker {
    /// Makes every client authenticate, and applies the ACLs.
    pub fn require_authentication(&mut self, policy: Policy) {
        self.policy = Some(policy);
    }

    /// Replaces the users. Connections whose password has changed or is gone are closed.
    pub fn set_users(&mut self, users: Users) {
        self.users = users;
        let passwords = Passwords {
            users: &self.users,
            stored: &self.lifecycle.metadata().scram_users,
        };
        self.clients.revoke(|session| session.is_revoked(passwords));
    }

    /// Closes the connections whose token or stored password has ended.
    pub(super) fn close_ended_sessions(&mut self, now: Millis) {
        if self.policy.is_none() || planted!(RevokedSessionStaysOpen) {
            return;
        }
        let passwords = Passwords {
            users: &self.users,
            stored: &self.lifecycle.metadata().scram_users,
        };
        self.clients
            .revoke(|it| it.is_expired(now) || it.is_revoked(passwords));
    }

    /// Takes the login that a connection's last request has begun. The request has no response
    /// until [`Broker::end_token_login`].
    pub fn begin_token_login(&mut self, client: ClientId) -> Option<TokenLogin> {
        self.token_logins.remove(&client)
    }

    /// Applies the verification of a token. The client gets the reason for a rejection.
    pub fn end_token_login(
        &mut self,
        login: TokenLogin,
        verified: Result<VerifiedToken, String>,
        now: Millis,
    ) {
        let request_id = login.request_id;
        if self.clients.session(request_id.client).is_none() {
            return;
        }
        let session = self.clients.session_mut(request_id.client);
        match (
            login.call,
            session.finish_token(&login.bearer, verified, now),
        ) {
            (Some(call), result) => {
                let response = match result {
                    Ok(session_lifetime_ms) => SaslAuthenticateResponse {
                        session_lifetime_ms,
                        ..Default::default()
                    },
                    Err(reason) => failure(&reason),
                };
                self.clients
                    .respond_with::<SaslAuthenticateRequest>(&call, &response);
            }
            (None, Ok(_)) => self.respond_raw(request_id, Bytes::new()),
            (None, Err(_)) => self.clients.close(request_id),
        }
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
        match &self.policy {
            Some(policy) => self.clients.session_mut(call.request_id.client).handshake(
                &request.mechanism,
                call.version,
                policy.accepts_tokens,
            ),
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
    ) -> Option<SaslAuthenticateResponse> {
        match self.sasl_step(call.request_id.client, &request.token) {
            Ok(SaslStep::Reply(token)) => Some(SaslAuthenticateResponse {
                token,
                ..Default::default()
            }),
            Ok(SaslStep::Verify(bearer)) => {
                self.await_verification(bearer, call.request_id, Some(call.clone()));
                None
            }
            Err(reason) => Some(failure(reason)),
        }
    }

    /// Handles a SASL message that has no request header.
    pub(super) fn raw_sasl_token(
        &mut self,
        client: ClientId,
        token: &[u8],
    ) -> Result<(), BadRequest> {
        let step = self.sasl_step(client, token);
        let step = step.map_err(|_| BadRequest::Unauthenticated)?;
        let request_id = self.clients.begin_request(client);
        match step {
            SaslStep::Reply(token) => self.respond_raw(request_id, token),
            SaslStep::Verify(bearer) => self.await_verification(bearer, request_id, None),
        }
        Ok(())
    }

    fn sasl_step(&mut self, client: ClientId, token: &[u8]) -> Result<SaslStep, &'static str> {
        let passwords = Passwords {
            users: &self.users,
            stored: &self.lifecycle.metadata().scram_users,
        };
        self.clients
            .session_mut(client)
            .authenticate(token, passwords, client)
    }

    fn await_verification(
        &mut self,
        bearer: BearerToken,
        request_id: RequestId,
        call: Option<RequestContext>,
    ) {
        let login = TokenLogin {
            bearer,
            request_id,
            call,
        };
        self.token_logins.insert(request_id.client, login);
    }

    fn respond_raw(&mut self, request_id: RequestId, token: Bytes) {
        let length = Bytes::copy_from_slice(&(token.len() as u32).to_be_bytes());
        self.clients.respond(request_id, vec![length, token]);
    }
}

fn failure(reason: &str) -> SaslAuthenticateResponse {
    SaslAuthenticateResponse {
        error: ErrorCode::SASL_AUTHENTICATION_FAILED,
        message: Some(format!("Authentication failed: {reason}")),
        ..Default::default()
    }
}
