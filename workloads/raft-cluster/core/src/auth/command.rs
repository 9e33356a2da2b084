//! Changes of users and roles.

use prost::{Message, Oneof};
use quorate_etcd_proto::permission::Type;
use quorate_etcd_proto::{
    AuthRoleGrantPermissionRequest, AuthRoleRevokePermissionRequest, AuthUserGrantRoleRequest,
    AuthUserRevokeRoleRequest, EtcdError,
};

use super::{AuthState, PasswordHash, ROOT, Role, User};
use crate::Interval;

/// The limit on the row. It has room for about 20,000 users with a role each.
const MAX_ROW_BYTES: usize = 4 << 20;

/// A change in the log.
#[derive(Clone, PartialEq, Message)]
pub struct AuthCommand {
    /// The change.
    #[prost(oneof = "AuthOp", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10")]
    pub op: Option<AuthOp>,
}

/// A change, named after etcd's call.
#[derive(Clone, PartialEq, Oneof)]
pub enum AuthOp {
    #[prost(bool, tag = "1")]
    Enable(bool),
    #[prost(message, tag = "2")]
    UserAdd(UserPassword),
    #[prost(string, tag = "3")]
    UserDelete(String),
    #[prost(message, tag = "4")]
    UserChangePassword(UserPassword),
    #[prost(message, tag = "5")]
    UserGrantRole(AuthUserGrantRoleRequest),
    #[prost(message, tag = "6")]
    UserRevokeRole(AuthUserRevokeRoleRequest),
    #[prost(string, tag = "7")]
    RoleAdd(String),
    #[prost(string, tag = "8")]
    RoleDelete(String),
    #[prost(message, tag = "9")]
    RoleGrantPermission(AuthRoleGrantPermissionRequest),
    #[prost(message, tag = "10")]
    RoleRevokePermission(AuthRoleRevokePermissionRequest),
}

/// A user's new password.
#[derive(Clone, PartialEq, Message)]
pub struct UserPassword {
    /// The user.
    #[prost(string, tag = "1")]
    pub name: String,
    /// See [`User::password`].
    #[prost(message, optional, tag = "2")]
    pub password: Option<PasswordHash>,
}

impl AuthState {
    /// Applies a change. After an error the state must be discarded.
    pub(super) fn apply(&mut self, command: AuthCommand) -> Result<(), EtcdError> {
        self.change(command.op.ok_or(EtcdError::InvalidAuthMgmt)?)?;
        self.revision += 1;
        // Without root, no client could administer the cluster any more.
        ensure(
            !self.enabled || self.has_role(ROOT, ROOT),
            EtcdError::InvalidAuthMgmt,
        )?;
        ensure(
            self.encoded_len() <= MAX_ROW_BYTES,
            EtcdError::RequestTooLarge,
        )
    }

    fn change(&mut self, op: AuthOp) -> Result<(), EtcdError> {
        match op {
            AuthOp::Enable(false) => self.enabled = false,
            AuthOp::Enable(true) => {
                ensure(self.users.contains_key(ROOT), EtcdError::RootUserNotExist)?;
                ensure(self.has_role(ROOT, ROOT), EtcdError::RootRoleNotExist)?;
                self.enabled = true;
            }
            AuthOp::UserAdd(UserPassword { name, password }) => {
                ensure(!name.is_empty(), EtcdError::UserEmpty)?;
                let replaced = self.users.insert(
                    name,
                    User {
                        password,
                        roles: Vec::new(),
                    },
                );
                ensure(replaced.is_none(), EtcdError::UserAlreadyExist)?;
            }
            AuthOp::UserDelete(name) => {
                ensure(self.users.remove(&name).is_some(), EtcdError::UserNotFound)?
            }
            AuthOp::UserChangePassword(new) => self.user(&new.name)?.password = new.password,
            AuthOp::UserGrantRole(AuthUserGrantRoleRequest { user, role }) => {
                let exists = role == ROOT || self.roles.contains_key(&role);
                let roles = &mut self.user(&user)?.roles;
                ensure(exists, EtcdError::RoleNotFound)?;
                if let Err(at) = roles.binary_search(&role) {
                    roles.insert(at, role);
                }
            }
            AuthOp::UserRevokeRole(AuthUserRevokeRoleRequest { name, role }) => {
                let roles = &mut self.user(&name)?.roles;
                roles.remove(
                    roles
                        .binary_search(&role)
                        .or(Err(EtcdError::RoleNotGranted))?,
                );
            }
            AuthOp::RoleAdd(name) => {
                ensure(!name.is_empty(), EtcdError::RoleEmpty)?;
                ensure(
                    self.roles.insert(name, Role::default()).is_none(),
                    EtcdError::RoleAlreadyExist,
                )?;
            }
            AuthOp::RoleDelete(name) => {
                self.roles.remove(&name).ok_or(EtcdError::RoleNotFound)?;
                for user in self.users.values_mut() {
                    user.roles.retain(|role| *role != name);
                }
            }
            AuthOp::RoleGrantPermission(AuthRoleGrantPermissionRequest { name, perm }) => {
                let new = perm.ok_or(EtcdError::PermissionNotGiven)?;
                let has_keys = !new.key.is_empty()
                    && Interval::new(&new.key, &new.range_end).contains(&new.key);
                ensure(
                    has_keys && Type::is_valid(new.perm_type),
                    EtcdError::InvalidAuthMgmt,
                )?;
                let all = &mut self.role(&name)?.permissions;
                all.retain(|it| (&it.key, &it.range_end) != (&new.key, &new.range_end));
                all.insert(all.partition_point(|it| it.key <= new.key), new);
            }
            AuthOp::RoleRevokePermission(old) => {
                let all = &mut self.role(&old.role)?.permissions;
                let at = all
                    .iter()
                    .position(|it| it.key == old.key && it.range_end == old.range_end);
                all.remove(at.ok_or(EtcdError::PermissionNotGranted)?);
            }
        }
        Ok(())
    }

    fn user(&mut self, name: &str) -> Result<&mut User, EtcdError> {
        self.users.get_mut(name).ok_or(EtcdError::UserNotFound)
    }

    fn role(&mut self, name: &str) -> Result<&mut Role, EtcdError> {
        self.roles.get_mut(name).ok_or(EtcdError::RoleNotFound)
    }
}

fn ensure(holds: bool, error: EtcdError) -> Result<(), EtcdError> {
    holds.then_some(()).ok_or(error)
}
