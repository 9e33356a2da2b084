//! Authentication and authorization for both APIs.
//!
//! Credentials are required if the member has a password file or a client CA, or after etcd's
//! `AuthEnable`. Once users exist, a write is authorized after a ReadIndex, so that a lagging member
//! cannot use revoked rights. A member that knows no user yet does not mark its commands as
//! authenticated, and the state machine refuses those after `AuthEnable`.

pub mod password;
mod tokens;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_etcd_proto::EtcdError;
use quorate_etcd_proto::permission::Type;
use quorate_member_runtime::Member;
use quorate_multi_raft_core::Request;
use quorate_raft_cluster_core::Interval;
use quorate_raft_cluster_core::auth::{AuthState, ROOT, mark};
use quorate_server_base::auth::{Authenticator, DEFAULT_USER};

use self::password::Verifier;
use self::tokens::Tokens;
use crate::replica::Replica;
use crate::settings::MemberSettings;

/// The access policy of a member.
pub struct Access {
    replica: Arc<Replica>,
    /// The password of `spec.auth`, which replaces that of the user `root`.
    password: Option<Authenticator>,
    has_client_ca: bool,
    tokens: Tokens,
    verifier: Verifier,
}

/// Who a client has proven to be.
#[derive(Clone)]
pub enum Identity {
    Anonymous,
    /// The holder of the password file's password.
    Admin,
    /// A certificate's Common Name.
    Certificate(Arc<str>),
    /// A stored user, and the hash of the password that was presented.
    User(Arc<str>, Bytes),
}

/// What a client may do.
pub enum Rights {
    All,
    Of(Arc<str>, Arc<AuthState>),
}

impl Access {
    pub fn new(
        member: &Member,
        settings: &MemberSettings,
        replica: Arc<Replica>,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            replica,
            password: member.client_password(settings.password_file.as_deref())?,
            has_client_ca: settings.etcd_client_ca_file.is_some(),
            tokens: Tokens::new(
                &settings.common.cluster,
                Duration::from_millis(settings.etcd_auth_token_ttl_ms),
            ),
            verifier: Verifier::default(),
        })
    }

    pub fn has_password_file(&self) -> bool {
        self.password.is_some()
    }

    pub fn has_users(&self) -> bool {
        self.replica.has_users()
    }

    /// Whether credentials are checked.
    pub fn is_required(&self) -> bool {
        self.has_password_file() || self.has_client_ca || self.replica.auth().enabled
    }

    /// Whether these are the password file's credentials.
    pub fn is_admin(&self, user: Option<&[u8]>, password: &[u8]) -> bool {
        let user = user.filter(|user| *user != ROOT.as_bytes());
        self.password
            .as_ref()
            .is_some_and(|file| file.authenticate(user, password).is_some())
    }

    /// Checks a user's password.
    pub async fn log_in(&self, name: &str, password: &[u8]) -> Option<Identity> {
        if name == ROOT && self.has_password_file() {
            return self.is_admin(None, password).then_some(Identity::Admin);
        }
        let stored = self.replica.auth().users.get(name)?.password.clone()?;
        let is_valid = self.verifier.verify(&stored, password).await;
        is_valid.then(|| Identity::User(name.into(), stored.hash))
    }

    /// A token for the result of [`Self::log_in`]. It ends with the password that was presented.
    pub fn token(&self, identity: &Identity, password: &[u8]) -> Option<String> {
        match identity {
            Identity::Admin => Some(self.tokens.issue(ROOT, password)),
            Identity::User(name, hash) => Some(self.tokens.issue(name, hash)),
            Identity::Anonymous | Identity::Certificate(_) => None,
        }
    }

    /// The holder of a valid token.
    pub fn holder(&self, token: &[u8]) -> Option<Identity> {
        self.tokens
            .verify(token, |name| self.signer(name))
            .or_else(|| {
                let passwords = self.password.as_ref()?.overlapping(DEFAULT_USER);
                passwords.into_iter().find_map(|password| {
                    self.tokens.verify(token, |name| {
                        (name == ROOT).then(|| (Identity::Admin, password.into()))
                    })
                })
            })
    }

    /// A user, and the secret that signs the user's tokens.
    fn signer(&self, name: &str) -> Option<(Identity, Bytes)> {
        if let Some(file) = self.password.as_ref().filter(|_| name == ROOT) {
            return Some((Identity::Admin, file.secret(DEFAULT_USER)?.into()));
        }
        let hash = self
            .replica
            .auth()
            .users
            .get(name)?
            .password
            .as_ref()?
            .hash
            .clone();
        Some((Identity::User(name.into(), hash.clone()), hash))
    }

    /// The rights for a new request, according to this member's state.
    pub fn rights(&self, identity: &Identity) -> Result<Rights, EtcdError> {
        if let Identity::User(name, hash) = identity
            && self.is_required()
        {
            let state = self.replica.auth();
            let current = state
                .users
                .get(&**name)
                .and_then(|user| user.password.as_ref());
            if current.is_none_or(|current| current.hash != hash) {
                return Err(EtcdError::InvalidAuthToken);
            }
        }
        self.continued_rights(identity)
    }

    /// The rights of a stream that [`Self::rights`] has admitted. They outlast the password, so
    /// that setting one ends no watch and no lease.
    pub fn continued_rights(&self, identity: &Identity) -> Result<Rights, EtcdError> {
        if !self.is_required() {
            return Ok(Rights::All);
        }
        let state = self.replica.auth();
        let name = match identity {
            // An overlap waives only the password file.
            Identity::Anonymous
                if !state.enabled
                    && !self.has_client_ca
                    && self
                        .password
                        .as_ref()
                        .is_some_and(Authenticator::allows_anonymous) =>
            {
                return Ok(Rights::All);
            }
            Identity::Anonymous => return Err(EtcdError::UserEmpty),
            Identity::Admin => return Ok(Rights::All),
            // As in etcd, the CA alone decides until `AuthEnable`. kube-apiserver relies on that.
            Identity::Certificate(_) if !state.enabled => return Ok(Rights::All),
            Identity::Certificate(name) | Identity::User(name, _) => name,
        };
        if !state.users.contains_key(&**name) {
            return Err(EtcdError::PermissionDenied);
        }
        Ok(if state.has_role(name, ROOT) {
            Rights::All
        } else {
            Rights::Of(name.clone(), state)
        })
    }
}

/// Marks a write as authorized. `knew_users` must date from the authorization, because the member may
/// have caught up since.
pub fn mark_if(knew_users: bool, mut request: Request) -> Request {
    if knew_users && let Request::Write(write) = &mut request {
        write.command = mark(&write.command);
    }
    request
}

impl Rights {
    /// Checks access to a key or a range in etcd's notation.
    pub fn check(&self, access: Type, key: &Bytes, range_end: &Bytes) -> Result<(), EtcdError> {
        match self {
            Self::All => Ok(()),
            Self::Of(user, state) => state.check(user, access, &Interval::new(key, range_end)),
        }
    }

    pub fn check_root(&self) -> Result<(), EtcdError> {
        match self {
            Self::All => Ok(()),
            Self::Of(..) => Err(EtcdError::PermissionDenied),
        }
    }
}
