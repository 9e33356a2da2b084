//! etcd's users, roles and permissions. They are replicated as one row. The member that serves a
//! request authorizes it, and hashes passwords before they reach the log.

mod command;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use quorate_etcd_proto::permission::Type;
use quorate_etcd_proto::{EtcdError, Permission};
use quorate_store::StateError;

pub use self::command::{AuthCommand, AuthOp, UserPassword};
use crate::store::Store;
use crate::table::save;
use crate::{Interval, KvError};

/// The key of the row.
pub const ROW: &[u8] = &[0x20];
/// The name of the role that may do everything, and of the user who must have it.
pub const ROOT: &str = "root";

/// Field 15 of a command, set to true. It comes first.
pub(crate) const MARK: &[u8] = &[15 << 3, 1];

/// Marks a client's command as authorized by a member that knows the users. Without the mark it is
/// refused after `AuthEnable`, so that a lagging member lets no anonymous write through.
pub fn mark(command: &[u8]) -> Bytes {
    [MARK, command].concat().into()
}

pub(crate) fn apply(store: &mut Store<'_>, command: AuthCommand) -> Result<(), KvError> {
    let mut state = AuthState::decode_row(store.table.get(ROW)?)?;
    state.apply(command)?;
    store.header.is_auth_enabled = state.enabled;
    save(store.table, ROW, &state);
    Ok(())
}

/// All users and roles.
#[derive(Clone, PartialEq, Message)]
pub struct AuthState {
    /// Whether `AuthEnable` was called.
    #[prost(bool, tag = "1")]
    pub enabled: bool,
    /// The number of changes.
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    /// The users by name.
    #[prost(btree_map = "string, message", tag = "3")]
    pub users: BTreeMap<String, User>,
    /// The roles by name.
    #[prost(btree_map = "string, message", tag = "4")]
    pub roles: BTreeMap<String, Role>,
}

#[derive(Clone, PartialEq, Message)]
pub struct User {
    /// `None` for a user who can only present a certificate.
    #[prost(message, optional, tag = "1")]
    pub password: Option<PasswordHash>,
    /// The granted roles, sorted.
    #[prost(string, repeated, tag = "2")]
    pub roles: Vec<String>,
}

/// A password, hashed with PBKDF2-HMAC-SHA256.
#[derive(Clone, PartialEq, Eq, Message)]
#[prost(skip_debug)]
pub struct PasswordHash {
    /// The iteration count.
    #[prost(uint32, tag = "1")]
    pub iterations: u32,
    /// The random salt.
    #[prost(bytes = "bytes", tag = "2")]
    pub salt: Bytes,
    /// The derived key.
    #[prost(bytes = "bytes", tag = "3")]
    pub hash: Bytes,
}

impl std::fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PasswordHash")
    }
}

#[derive(Clone, PartialEq, Message)]
pub struct Role {
    /// The permissions, sorted by key.
    #[prost(message, repeated, tag = "1")]
    pub permissions: Vec<Permission>,
}

impl AuthState {
    /// Decodes the [`ROW`], which is absent until the first change.
    pub fn decode_row(row: Option<Bytes>) -> Result<Self, StateError> {
        Self::decode(row.unwrap_or_default())
            .map_err(|error| StateError::Corrupt(format!("the users cannot be decoded: {error}")))
    }

    /// Whether the user exists and has the role.
    pub fn has_role(&self, user: &str, role: &str) -> bool {
        self.users
            .get(user)
            .is_some_and(|user| user.roles.iter().any(|it| it == role))
    }

    /// Checks that the permissions of a user's roles together cover a range.
    pub fn check(&self, user: &str, access: Type, range: &Interval) -> Result<(), EtcdError> {
        let roles = self
            .users
            .get(user)
            .into_iter()
            .flat_map(|user| &user.roles);
        let granted = roles
            .filter_map(|role| self.roles.get(role))
            .flat_map(|role| &role.permissions)
            .filter(|it| [access, Type::Readwrite].contains(&it.perm_type()))
            .map(|it| Interval::new(&it.key, &it.range_end));
        let mut uncovered = range.start.clone();
        while let Some(next) = granted.clone().find(|it| it.contains(&uncovered)) {
            match next.end {
                Some(end) if range.contains(&end) => uncovered = end,
                _ => return Ok(()),
            }
        }
        Err(EtcdError::PermissionDenied)
    }
}
