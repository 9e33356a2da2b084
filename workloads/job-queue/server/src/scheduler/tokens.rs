//! The roles of bearer tokens. A token's file name determines its role.

use std::path::Path;

use http::Extensions;
use quorate_server_base::auth::{Authenticator, Challenge, Principal};
use quorate_wire::job_queue::{ADMIN_TOKEN, POOL_TOKEN_PREFIX, TENANT_TOKEN_PREFIX};

pub(super) const CHALLENGE: Challenge = Challenge {
    problem: ("unauthorized", "Unauthorized"),
    header: "Bearer",
    hint: "send a tenant's token as `Authorization: Bearer TOKEN`; it is in the Secret NAME-job-tenant-TENANT",
};

/// The holder of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Admin,
    Tenant(String),
    Pool(String),
}

impl Role {
    /// The role of an authenticated request's sender.
    pub fn of(request: &Extensions) -> Option<Self> {
        Self::of_file(&request.get::<Principal>()?.0)
    }

    pub fn of_file(name: &str) -> Option<Self> {
        let tenant = name
            .strip_prefix(TENANT_TOKEN_PREFIX)
            .map(|name| Self::Tenant(name.into()));
        let pool = name
            .strip_prefix(POOL_TOKEN_PREFIX)
            .map(|name| Self::Pool(name.into()));
        tenant
            .or(pool)
            .or((name == ADMIN_TOKEN).then_some(Self::Admin))
    }
}

/// The key for attempt tokens, in case this scheduler is the first to store one.
pub(super) fn random_key() -> anyhow::Result<[u8; 32]> {
    let key = aws_lc_rs::rand::generate(&aws_lc_rs::rand::SystemRandom::new());
    Ok(key
        .map_err(|_| anyhow::anyhow!("the system provides no random numbers"))?
        .expose())
}

pub(super) fn authenticator(dir: &Path) -> Authenticator {
    // A name with a dot is a temporary file of the kubelet or of `quorate up`.
    Authenticator::tokens(dir, |name| {
        !name.contains('.') && Role::of_file(name).is_some()
    })
}
