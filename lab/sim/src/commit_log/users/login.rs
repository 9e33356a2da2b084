//! Logs in as the stored users, and checks which passwords and connections a broker accepts.

use quorate_kafka::apis::{SaslAuthenticateRequest, SaslHandshakeRequest};
use quorate_kafka::scram::client_first;
use quorate_kafka::{ErrorCode, Request};

use super::USERS;
use super::scram::{client_final, hash_of};
use super::state::Login;
use crate::commit_log::codec::{encode, read};
use crate::commit_log::state::{QUERY_CONNECTION, World};

impl World {
    /// Tries one of a user's last passwords. A broker must accept exactly the one of its metadata.
    pub(super) fn log_in(&mut self, at: usize) -> Option<()> {
        let user = self.rng.usize(..USERS);
        let version = self.nodes[at].process.as_ref()?.broker.version();
        // Without metadata, it closes every connection.
        if version == 0 {
            return None;
        }
        let users = &self.kind.users;
        let newest_first = users.changes.values().rev().filter(|it| it.user == user);
        let password = newest_first
            .filter_map(|it| it.password)
            .nth(self.rng.usize(..3) / 2)?;
        let is_valid = users.password(user, version) == Some(password);

        let hash = hash_of(user);
        let mechanism = hash.mechanism().into();
        self.exchange(at, &SaslHandshakeRequest { mechanism });
        let first = client_first(&user.to_string(), b"nonce");
        let token = first.clone().into();
        let challenge = self.exchange(at, &SaslAuthenticateRequest { token }).token;
        let challenge = str::from_utf8(&challenge).expect("it is text");
        let token = client_final(hash, password, &first, challenge).into();
        let response = self.exchange(at, &SaslAuthenticateRequest { token });
        assert_eq!(
            response.error == ErrorCode::NONE,
            is_valid,
            "users: with metadata {version}, broker {at} answers password {password} of user {user} with {response:?}"
        );

        if !is_valid {
            self.counters.add("logins refused");
            self.disconnect(QUERY_CONNECTION, at);
            return None;
        }
        self.counters.add("logins of stored users");
        let process = self.nodes[at].process.as_mut()?;
        let client = process.clients.remove(&QUERY_CONNECTION)?;
        process.logins.push(Login {
            client,
            user,
            password,
        });
        Some(())
    }

    /// Sends a SASL request, and leaves the connection open.
    fn exchange<R: Request>(&mut self, at: usize, request: &R) -> R::Response {
        self.deliver_request(QUERY_CONNECTION, at, encode(0, 1, request));
        let response = self.kind.query_response.take();
        read::<R>(response.expect("SASL needs no other broker"), 1)
    }

    /// A heartbeat with this metadata closes exactly the connections whose password has ended.
    pub(in crate::commit_log) fn check_logins(&mut self, at: usize, version: i64) {
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let closed = process.broker.clients_to_disconnect();
        for login in std::mem::take(&mut process.logins) {
            let is_revoked = self.kind.users.password(login.user, version) != Some(login.password);
            assert_eq!(
                closed.contains(&login.client),
                is_revoked,
                "users: with metadata {version}, broker {at} wrongly closes or keeps {login:?}"
            );
            if is_revoked {
                self.counters.add("connections closed with their password");
                process.broker.disconnect(login.client);
            } else {
                process.logins.push(login);
            }
        }
    }
}
