//! The Secrets with the bearer tokens and passwords that the operator generates, and a volume that has a pool's tokens as files.

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{PodSpec, Secret, Volume};
use kube::core::ObjectMeta;
use sha2::{Digest, Sha256};

use super::mounts::projection;
use crate::Owner;
use crate::common::auth;
use crate::pool::Pool;

pub(super) const VOLUME: &str = "quorate-tokens";
pub(super) const DIR: &str = "/etc/quorate-tokens";

const COMPONENT: &str = "token";

/// The Secret of a token or of generated passwords. A host creates it if it is missing, and never
/// changes its data.
#[derive(Clone, Debug, PartialEq)]
pub struct TokenSecret {
    owner: Owner,
    metadata: ObjectMeta,
    keys: &'static [&'static str],
}

impl TokenSecret {
    /// The key of the token.
    pub(crate) const KEY: &str = "token";

    /// A Secret that only the resource's own pods use.
    pub(crate) fn new(owner: &Owner, name: String) -> Self {
        Self {
            metadata: owner.meta(name, COMPONENT),
            owner: owner.clone(),
            keys: &[Self::KEY],
        }
    }

    /// A Secret that the resource's clients use.
    fn for_clients(owner: &Owner, name: String, keys: &'static [&'static str]) -> Self {
        Self {
            metadata: owner.secret_meta(name, COMPONENT),
            owner: owner.clone(),
            keys,
        }
    }

    /// The Secrets that a pool mounts.
    pub(crate) fn of(pool: &Pool) -> impl Iterator<Item = Self> {
        let tokens = pool.credentials.tokens.iter();
        let upstream = pool
            .upstream
            .as_ref()
            .and_then(|it| it.generated_secret.clone());
        let admin = pool.secret(auth::ADMIN_TOKEN_VOLUME).map(str::to_owned);
        tokens
            .map(|token| Self::named(pool, token))
            .chain(Self::passwords(pool))
            .chain(admin.map(|name| Self::for_clients(&pool.owner, name, &[Self::KEY])))
            .chain(upstream.map(|name| Self::new(&pool.owner, name)))
    }

    /// The clients' passwords, unless they are in a Secret of the user.
    fn passwords(pool: &Pool) -> Option<Self> {
        let name = auth::generated_secret(&pool.owner.base_name());
        let keys = if pool.secret(auth::PASSWORD_VOLUME) == Some(&name) {
            &[auth::KEY]
        } else if pool.secret(auth::USERS_VOLUME) == Some(&name) {
            auth::GENERATED_USERS
        } else {
            return None;
        };
        Some(Self::for_clients(&pool.owner, name, keys))
    }

    /// The Secret of one token of the pool's resource.
    pub(crate) fn named(pool: &Pool, token: &str) -> Self {
        Self::for_clients(&pool.owner, secret_name(pool, token), &[Self::KEY])
    }

    /// Whether the operator generated the live Secret, as opposed to a user.
    pub fn is_generated(&self, live: &ObjectMeta) -> bool {
        self.owner.has_generated(live, COMPONENT)
    }

    /// The metadata that a generated Secret needs to follow `spec.inheritedMetadata` and the
    /// retention of the claims. `None` if it has that.
    pub fn updated_metadata(&self, live: &ObjectMeta) -> Option<ObjectMeta> {
        let updated = self.owner.updated_meta(live, &self.metadata);
        (self.is_generated(live) && updated != *live).then_some(updated)
    }

    pub fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    /// The Secret, with values derived from cryptographically secure random bytes.
    pub fn build(&self, random: [u8; 32]) -> Secret {
        let entries = self.keys.iter().map(|key| {
            let bytes: [u8; 32] = Sha256::new_with_prefix(random)
                .chain_update(key)
                .finalize()
                .into();
            let value = bytes.map(|byte| format!("{byte:02x}")).concat();
            ((*key).to_owned(), ByteString(value.into()))
        });
        Secret {
            metadata: self.metadata.clone(),
            data: Some(entries.collect()),
            ..Secret::default()
        }
    }
}

fn secret_name(pool: &Pool, token: &str) -> String {
    format!("{}-{token}", pool.owner.base_name())
}

/// `None` if the pool has no tokens.
pub(super) fn volume(pool: &Pool) -> Option<Volume> {
    let tokens = &pool.credentials.tokens;
    let items = tokens
        .iter()
        .map(|token| (secret_name(pool, token), TokenSecret::KEY, token.as_str()));
    (!tokens.is_empty()).then(|| Volume {
        name: VOLUME.into(),
        projected: Some(projection(items)),
        ..Volume::default()
    })
}

/// The names of the tokens in a pod's volume.
pub(crate) fn mounted_tokens(pod: &PodSpec) -> impl Iterator<Item = &String> {
    let volumes = pod.volumes.iter().flatten();
    volumes
        .filter(|volume| volume.name == VOLUME)
        .filter_map(|volume| volume.projected.as_ref()?.sources.as_ref())
        .flatten()
        .filter_map(|source| Some(&source.secret.as_ref()?.items.as_ref()?.first()?.path))
}
