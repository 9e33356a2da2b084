//! The authentication state of one connection. It gets one attempt at SASL.

use std::sync::Arc;

use bytes::Bytes;
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::SaslHandshakeResponse;
use quorate_kafka::scram::{Hash, ServerExchange};

use super::{Identity, Users};

const PLAIN: &str = "PLAIN";

#[derive(Debug, Default)]
enum State {
    #[default]
    Handshake,
    Plain,
    ScramFirst(Hash),
    ScramFinal(Hash, Box<ServerExchange>),
    Complete,
    Failed,
}

/// Who is at the other end of a connection.
#[derive(Debug, Default)]
pub struct Session {
    /// The client's host and user.
    pub identity: Arc<Identity>,
    /// Whether it came through the external listener.
    pub is_external: bool,
    is_encrypted: bool,
    /// Whether tokens come without a request header.
    is_raw: bool,
    state: State,
    /// Identifies the password of a completed login.
    password_tag: Vec<u8>,
}

impl Session {
    /// A new connection. `identity` has a user if the client presented a certificate.
    pub fn new(identity: Identity, is_encrypted: bool) -> Self {
        Self {
            identity: Arc::new(identity),
            is_encrypted,
            ..Self::default()
        }
    }

    /// Whether the next frame is a bare SASL token.
    pub fn expects_raw_token(&self) -> bool {
        self.is_raw && !matches!(self.state, State::Complete)
    }

    /// Whether SASL has failed.
    pub fn has_failed(&self) -> bool {
        matches!(self.state, State::Failed)
    }

    /// Whether the password of this session is no longer valid.
    pub fn is_revoked(&self, users: &Users) -> bool {
        matches!(self.state, State::Complete)
            && self.identity.user.as_ref().is_some_and(|user| {
                users
                    .verifiers(user)
                    .iter()
                    .all(|it| it.tag != self.password_tag)
            })
    }

    fn log_out(&mut self) {
        let identity = Arc::make_mut(&mut self.identity);
        (identity.user, identity.alias) = (None, None);
    }

    /// Handles SaslHandshake. SASL replaces the identity of a certificate.
    pub fn handshake(&mut self, mechanism: &str, version: i16) -> SaslHandshakeResponse {
        let scram = Hash::ALL
            .into_iter()
            .find(|hash| hash.mechanism() == mechanism);
        let (state, error) = match scram {
            _ if !matches!(self.state, State::Handshake) => {
                (State::Failed, ErrorCode::ILLEGAL_SASL_STATE)
            }
            Some(hash) => (State::ScramFirst(hash), ErrorCode::NONE),
            None if mechanism == PLAIN && self.is_encrypted => (State::Plain, ErrorCode::NONE),
            None => (State::Failed, ErrorCode::UNSUPPORTED_SASL_MECHANISM),
        };
        (self.state, self.is_raw) = (state, version == 0);
        self.log_out();
        let enabled = Hash::ALL
            .map(Hash::mechanism)
            .into_iter()
            .chain(self.is_encrypted.then_some(PLAIN));
        SaslHandshakeResponse {
            error,
            mechanisms: enabled.map(Into::into).collect(),
        }
    }

    /// Handles a token and returns the broker's; `None` if authentication fails. `connection` is unique in this process.
    pub fn authenticate(&mut self, token: &[u8], users: &Users, connection: u64) -> Option<Bytes> {
        let state = std::mem::replace(&mut self.state, State::Failed);
        self.log_out();
        let token = str::from_utf8(token).ok()?;
        let (user, verifier, response) = match state {
            State::Plain => {
                let (acts_as, rest) = token.split_once('\0')?;
                let (user, password) = rest.split_once('\0')?;
                let verifier = users.find(user, password.as_bytes())?;
                ["", user]
                    .contains(&acts_as)
                    .then(|| (user.to_owned(), verifier, String::new()))?
            }
            State::ScramFirst(hash) => {
                let nonce = users.derive("nonce", &connection.to_string());
                let exchange =
                    ServerExchange::begin(token, &nonce, |user| users.derive("salt", user))?;
                let challenge = exchange.challenge.clone();
                self.state = State::ScramFinal(hash, Box::new(exchange));
                return Some(challenge.into());
            }
            State::ScramFinal(hash, exchange) => {
                let mut verifiers = users.verifiers(&exchange.user).iter();
                let (verifier, response) = verifiers
                    .find_map(|it| Some((it, exchange.finish(token, &it.scram[hash as usize])?)))?;
                (exchange.user, verifier, response)
            }
            State::Handshake | State::Complete | State::Failed => return None,
        };
        self.state = State::Complete;
        self.password_tag.clone_from(&verifier.tag);
        Arc::make_mut(&mut self.identity).user = Some(user);
        Some(response.into())
    }
}
