//! The users that may authenticate with a password.

use std::collections::BTreeMap;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;
use quorate_kafka::scram::{Credential, Hash, ITERATIONS};

#[derive(Clone)]
struct User {
    /// A keyed hash of the password. PLAIN is checked against it, so that no login runs PBKDF2 on the event loop.
    tag: Vec<u8>,
    scram: [Credential; 2],
}

/// The users by name. Passwords are not kept.
#[derive(Clone, Default)]
pub struct Users {
    secret: [u8; 32],
    by_name: BTreeMap<String, User>,
}

impl Users {
    /// No users. Salts and nonces are derived from `secret`, which must be random.
    pub fn new(secret: [u8; 32]) -> Self {
        Self {
            secret,
            by_name: BTreeMap::new(),
        }
    }

    /// The users with these passwords. Each new password takes milliseconds.
    pub fn with_passwords(&self, passwords: &BTreeMap<String, Vec<u8>>) -> Self {
        let users = passwords.iter().map(|(name, password)| {
            let unchanged = self
                .by_name
                .get(name)
                .filter(|_| self.verify(name, password));
            let user = unchanged.cloned().unwrap_or_else(|| User {
                tag: Hash::Sha256.hmac(&self.derive("tag", name), password),
                scram: Hash::ALL
                    .map(|hash| Credential::new(hash, password, &self.derive("salt", name))),
            });
            (name.clone(), user)
        });
        Self {
            secret: self.secret,
            by_name: users.collect(),
        }
    }

    /// Checks a password.
    pub fn verify(&self, name: &str, password: &[u8]) -> bool {
        Hash::Sha256.verify(
            &self.derive("tag", name),
            password,
            self.tag(name).unwrap_or_default(),
        )
    }

    /// Handles DescribeUserScramCredentials.
    pub(crate) fn describe(
        &self,
        request: DescribeUserScramCredentialsRequest,
    ) -> DescribeUserScramCredentialsResponse {
        let mut names: Vec<_> = request
            .users
            .into_iter()
            .flatten()
            .map(|user| user.name)
            .collect();
        if names.is_empty() {
            names.extend(self.by_name.keys().cloned());
        }
        let credentials = [1, 2].map(|mechanism| ScramCredential {
            mechanism,
            iterations: ITERATIONS.get() as i32,
        });
        let users = names
            .into_iter()
            .map(|name| match self.by_name.contains_key(&name) {
                true => ScramUser {
                    name,
                    credentials: credentials.to_vec(),
                    ..Default::default()
                },
                false => ScramUser {
                    name,
                    error: ErrorCode::RESOURCE_NOT_FOUND,
                    ..Default::default()
                },
            });
        DescribeUserScramCredentialsResponse {
            users: users.collect(),
            ..Default::default()
        }
    }

    /// Identifies a user's current password.
    pub(super) fn tag(&self, name: &str) -> Option<&[u8]> {
        Some(&self.by_name.get(name)?.tag)
    }

    pub(super) fn credential(&self, name: &str, hash: Hash) -> Option<&Credential> {
        Some(&self.by_name.get(name)?.scram[hash as usize])
    }

    /// Unpredictable bytes for one purpose. An unknown user gets a stable salt too, and so looks like a known one.
    pub(super) fn derive(&self, purpose: &str, input: &str) -> Vec<u8> {
        Hash::Sha256.hmac(&self.secret, format!("{purpose}:{input}").as_bytes())
    }
}
