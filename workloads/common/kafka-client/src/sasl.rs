//! SASL authentication of a new connection, with PLAIN or SCRAM.

use std::str::FromStr;

use bytes::Bytes;
use quorate_kafka::apis::*;
use quorate_kafka::scram::{self, Hash};
use quorate_kafka::{ErrorCode, Request, encode_request};

use crate::error::{Error, Result};
use crate::reactor::{CLIENT_ID, decode};

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    /// `PLAIN`, which sends the password.
    Plain,
    /// `SCRAM-SHA-256` or `SCRAM-SHA-512`.
    Scram(Hash),
}

impl Mechanism {
    fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(hash) => hash.mechanism(),
        }
    }
}

impl FromStr for Mechanism {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let all = [
            Self::Plain,
            Self::Scram(Hash::Sha256),
            Self::Scram(Hash::Sha512),
        ];
        let found = all.into_iter().find(|it| it.name() == name);
        found.ok_or_else(|| {
            format!("{name} is not supported; use PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512")
        })
    }
}

/// SASL credentials.
#[derive(Clone)]
pub struct Login {
    pub mechanism: Mechanism,
    pub user: String,
    pub password: String,
}

/// Sends a frame on the new connection, and returns the response.
type RoundTrip<'a> = dyn FnMut(&[Bytes]) -> Result<Bytes> + 'a;

impl Login {
    /// Authenticates with a random nonce. Returns the session's lifetime in milliseconds, if the
    /// broker limits it.
    pub fn authenticate(&self, nonce: &[u8], send: &mut RoundTrip<'_>) -> Result<Option<u64>> {
        let name = self.mechanism.name();
        let offered = request(
            send,
            &SaslHandshakeRequest {
                mechanism: name.into(),
            },
        )?;
        if offered.error != ErrorCode::NONE {
            return Err(Error::Fatal(format!(
                "{name} is not enabled: {}",
                offered.error
            )));
        }
        let mut exchange = |token: String| {
            let response = request(
                send,
                &SaslAuthenticateRequest {
                    token: token.into(),
                },
            )?;
            match response.error {
                ErrorCode::NONE => Ok(response),
                code => Err(Error::Fatal(code.to_string())),
            }
        };
        let last = match self.mechanism {
            Mechanism::Plain => exchange(format!("\0{}\0{}", self.user, self.password))?,
            Mechanism::Scram(hash) => {
                let first = scram::client_first(&self.user, nonce);
                let challenge = exchange(first.clone())?.token;
                let challenge = String::from_utf8_lossy(&challenge);
                let (proof, expected) =
                    scram::client_final(hash, self.password.as_bytes(), &first, &challenge)
                        .ok_or_else(|| Error::Fatal("the SCRAM challenge is invalid".into()))?;
                let last = exchange(proof)?;
                if last.token != expected {
                    return Err(Error::Fatal("it does not know the password".into()));
                }
                last
            }
        };
        Ok((last.session_lifetime_ms > 0).then_some(last.session_lifetime_ms as u64))
    }
}

fn request<R: Request>(send: &mut RoundTrip<'_>, request: &R) -> Result<R::Response> {
    decode::<R>(send(&encode_request(0, 1, CLIENT_ID, request))?, 1, 0)
}
