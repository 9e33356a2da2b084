//! The SCRAM credentials that clients have stored in CommitLog's cluster metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use quorate_kafka::ErrorCode;

use super::ClusterMetadata;
use super::outcome::{Outcome, refuse};
use crate::planted::planted;

/// Every change of the metadata sends all of it to each broker.
const MAX_USERS: usize = 2000;

/// The credentials by user and mechanism number.
pub type ScramUsers = BTreeMap<String, BTreeMap<i8, StoredCredential>>;

quorate_kafka::message! {
    /// What verifies a password, as in RFC 5802. It is not enough to log in.
    struct StoredCredential {
        /// The salt.
        salt: Bytes,
        /// The PBKDF2 iterations.
        iterations: i32,
        /// `StoredKey`.
        stored_key: Bytes,
        /// `ServerKey`.
        server_key: Bytes,
    }

    /// Changes the credentials of one user, entirely or not at all.
    struct AlterScramUser {
        /// The user.
        name: String,
        /// The mechanisms whose credentials are deleted. They must exist.
        deletions: BTreeSet<i8>,
        /// The new credentials, by mechanism.
        upsertions: BTreeMap<i8, StoredCredential>,
    }
}

impl ClusterMetadata {
    pub(super) fn alter_scram_user(&mut self, change: AlterScramUser) -> Result<i64, Outcome> {
        let known = self.scram_users.get(&change.name);
        let mut credentials = known.cloned().unwrap_or_default();
        for mechanism in &change.deletions {
            if credentials.remove(mechanism).is_none() {
                let reason = "the user has no credential for this mechanism".into();
                return refuse(ErrorCode::RESOURCE_NOT_FOUND, reason);
            }
        }
        if known.is_none() && self.scram_users.len() >= MAX_USERS {
            let reason = format!("at most {MAX_USERS} users can be stored; delete some first");
            return refuse(ErrorCode::POLICY_VIOLATION, reason);
        }
        if credentials.is_empty() || !planted!(KeepsOldPassword) {
            credentials.extend(change.upsertions);
        }
        let users = Arc::make_mut(&mut self.scram_users);
        if credentials.is_empty() {
            users.remove(&change.name);
        } else {
            users.insert(change.name, credentials);
        }
        Ok(0)
    }
}

#[cfg(test)]
mod tests {
    use super::super::Command;
    use super::super::tests::state;
    use super::*;

    #[test]
    fn at_the_limit_users_can_be_changed_and_deleted_but_not_added() {
        let mut state = state(1, 1, 1);
        let upsert = |name: usize| {
            Command::AlterScramUser(AlterScramUser {
                name: name.to_string(),
                upsertions: [(1, StoredCredential::default())].into(),
                ..AlterScramUser::default()
            })
        };
        for name in (0..MAX_USERS).chain([0]) {
            assert_eq!(state.apply(upsert(name)), Outcome::default());
        }
        assert_eq!(
            state.apply(upsert(MAX_USERS)).error,
            ErrorCode::POLICY_VIOLATION
        );
        state.apply(Command::AlterScramUser(AlterScramUser {
            name: "0".into(),
            deletions: [1].into(),
            ..AlterScramUser::default()
        }));
        assert_eq!(state.apply(upsert(MAX_USERS)), Outcome::default());
    }
}
