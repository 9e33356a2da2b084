//! An administrator who changes stored SCRAM users through any broker, and also asks for producer
//! ids. A broker forwards both to the controller, so their responses can be mixed up.

mod login;
mod scram;
pub(super) mod state;

use bytes::Bytes;
use quorate_commit_log_core::cluster::scram::AlterScramUser;
use quorate_commit_log_core::{Broker, Identity, Policy, Users};
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;
use quorate_kafka::scram::ITERATIONS;

use super::codec::{encode, read};
use super::state::{Event, World};
use crate::harness::Phase;
use crate::queue::{Time, ms};
use scram::{hash_of, salted_password};
use state::{Change, Password, PendingRequest};

/// The administrator's connection on every broker.
pub const CONNECTION: usize = super::classic_group::FIRST_CONNECTION - 1;
const ADMINISTRATOR: &str = "admin";
/// The users are named by their numbers.
const USERS: usize = 2;
const REQUEST_TIMEOUT: Time = ms(300);

/// Turns authentication on. The other clients stay anonymous.
pub fn require_authentication(broker: &mut Broker) {
    broker.require_authentication(Policy {
        super_users: [ADMINISTRATOR.into()].into(),
        ..Policy::default()
    });
    let mut users = Users::new([0; 32]);
    users.allows_anonymous = true;
    broker.set_users(users);
}

impl World {
    pub(super) fn step_users(&mut self) {
        if self.phase >= Phase::Draining {
            return;
        }
        let pause = self.rng.u64(..ms(40));
        self.after(pause, Event::Users);
        let at = self.rng.usize(..self.nodes.len());
        if self.nodes[at].is_paused() {
            return;
        }
        let pending = self.kind.users.pending;
        if self.rng.bool() && pending.is_none_or(|it| it.deadline <= self.now()) {
            self.send_admin_request(at);
        } else {
            self.log_in(at);
        }
    }

    /// Abandons the request in flight, and sends a new one.
    pub(super) fn send_admin_request(&mut self, at: usize) {
        self.disconnect(CONNECTION, at);
        let Some(process) = &mut self.nodes[at].process else {
            return;
        };
        let identity = Identity {
            user: Some(ADMINISTRATOR.into()),
            ..Identity::default()
        };
        let client = process.broker.connect_from(identity, true);
        process.clients.insert(CONNECTION, client);

        self.kind.users.correlation_id += 1;
        let id = self.kind.users.correlation_id;
        let change = (self.rng.u8(..3) > 0).then(|| Change {
            user: self.rng.usize(..USERS),
            password: (self.rng.u8(..4) > 0).then_some(id as Password),
        });
        self.kind.users.pending = Some(PendingRequest {
            change,
            version: self.kind.metadata.version,
            deadline: self.now() + REQUEST_TIMEOUT,
        });
        self.trace.event(self.now(), &[19, at as u64], || {
            format!("n-{at} <- administrator: request {id} for {change:?}")
        });
        let frame = match change {
            Some(change) => encode(id, 0, &alter_request(change)),
            None => encode(id, 4, &InitProducerIdRequest::default()),
        };
        self.deliver_request(CONNECTION, at, frame);
    }

    /// Checks a response at the moment at which the broker sends it.
    pub(super) fn on_admin_response(&mut self, frame: Bytes) {
        let users = &mut self.kind.users;
        let is_awaited = frame.starts_with(&users.correlation_id.to_be_bytes());
        let Some(pending) = users.pending.take_if(|_| is_awaited) else {
            return;
        };
        let Some(change) = pending.change else {
            let response = read::<InitProducerIdRequest>(frame, 4);
            if response.error == ErrorCode::NONE {
                let identity = (response.producer, response.epoch);
                self.kind.oracle.new_producer(identity);
            }
            return;
        };
        match read::<AlterUserScramCredentialsRequest>(frame, 0).results[0].error {
            ErrorCode::NONE => {
                let mut since = users.changes.range(pending.version + 1..);
                assert!(
                    since.any(|(_, it)| *it == change),
                    "users: {change:?} is acknowledged but not committed"
                );
                self.counters.add("user changes acknowledged");
            }
            ErrorCode::RESOURCE_NOT_FOUND if change.password.is_none() => {}
            ErrorCode::REQUEST_TIMED_OUT => {}
            error => panic!("users: {change:?} gets {error:?}"),
        }
    }

    /// Adds a command to the model. It has made the current version of the metadata.
    pub(super) fn commit_user_change(&mut self, command: &AlterScramUser) {
        let salt = command.upsertions.values().next().map(|it| &it.salt[..]);
        let change = Change {
            user: command.name.parse().expect("it is a number"),
            password: salt.map(|it| Password::from_be_bytes(it.try_into().expect("it is one"))),
        };
        let users = &mut self.kind.users;
        assert!(
            change.password.is_none() || users.changes.values().all(|it| *it != change),
            "users: {change:?} is applied again, and may undo a later one"
        );
        users.changes.insert(self.kind.metadata.version, change);
    }
}

fn alter_request(Change { user, password }: Change) -> AlterUserScramCredentialsRequest {
    let name = user.to_string();
    let hash = hash_of(user);
    let mechanism = hash.number();
    let mut request = AlterUserScramCredentialsRequest::default();
    match password {
        Some(password) => request.upsertions.push(ScramUpsertion {
            name,
            mechanism,
            iterations: ITERATIONS.get() as i32,
            salt: password.to_be_bytes().to_vec().into(),
            salted_password: salted_password(hash, password).into(),
        }),
        None => request.deletions.push(ScramDeletion { name, mechanism }),
    }
    request
}
