//! The model of the stored SCRAM users, and the state of the administrator who changes them.

use std::collections::BTreeMap;

use quorate_commit_log_core::ClientId;

use crate::queue::Time;

/// A password. Each is used once, and it is also its credential's salt.
pub type Password = u64;

/// Sets or deletes the password of a user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change {
    pub user: usize,
    pub password: Option<Password>,
}

/// The administrator's request in flight.
#[derive(Clone, Copy, Debug)]
pub struct PendingRequest {
    /// `None` if it asks for a producer id.
    pub change: Option<Change>,
    /// The committed metadata version when it was sent.
    pub version: i64,
    pub deadline: Time,
}

/// A connection that has logged in.
#[derive(Debug)]
pub struct Login {
    pub client: ClientId,
    pub user: usize,
    pub password: Password,
}

#[derive(Default)]
pub struct StoredUsers {
    /// The committed changes, by the metadata version that they made.
    pub changes: BTreeMap<i64, Change>,
    pub correlation_id: i32,
    pub pending: Option<PendingRequest>,
}

impl StoredUsers {
    /// A user's password in this version of the metadata.
    pub fn password(&self, user: usize, version: i64) -> Option<Password> {
        let mut changes = self.changes.range(..=version).map(|(_, it)| it);
        changes.rfind(|it| it.user == user)?.password
    }
}
