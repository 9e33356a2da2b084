//! Builds one of a resource's StatefulSets (a "pool") and the Kubernetes objects that it needs. Pure and infallible, because the
//! spec is validated.

mod allowed_peers;
mod backup;
mod certificate;
mod config;
mod disruption_budget;
mod identity;
mod mounts;
pub(crate) mod network;
mod services;
mod statefulset;
mod tokens;
pub(crate) mod tracing;

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ServiceAccount;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

pub(crate) use certificate::COMPONENT as CERTIFICATE_COMPONENT;
pub use certificate::ManagedCertificate;
pub(crate) use config::with_current_backup_file;
pub(crate) use mounts::projection;
pub use services::{ANY_PORT, LOCAL_PROXY, is_member_service, proxy_address, proxy_port};
pub(crate) use statefulset::stateful_set;
pub use tokens::TokenSecret;
pub(crate) use tokens::mounted_tokens;

use super::spec::Pool;
use crate::{Env, Object, PoolStage};

/// The objects of a stage, in the order of application. `pools` are all pools of the resource.
pub(crate) fn build(pool: &Pool, pools: &[Pool], stage: &PoolStage, env: &Env) -> Vec<Object> {
    let services = [
        Some(services::peers(pool)),
        services::client(pool, env).filter(|_| pool.has_shared_address),
    ];
    let mut config = config::config_map(pool, env);
    // While a change from plaintext is reverted, pods of the previous revision still read the file.
    if allowed_peers::is_needed(pool) || pool.tls_state.is_changing() {
        let files = config.data.get_or_insert_default();
        files.insert(
            allowed_peers::FILE.into(),
            allowed_peers::content(pool, pools, env),
        );
    }
    let policy = pool
        .network_policy
        .enabled
        .then(|| network::policy(pool, env));
    [
        Object::ServiceAccount(service_account(pool)),
        Object::ConfigMap(config),
    ]
    .into_iter()
    .chain(policy.map(Object::NetworkPolicy))
    .chain([
        Object::PodDisruptionBudget(disruption_budget::disruption_budget(pool)),
        Object::StatefulSet(stateful_set(pool, stage, env)),
    ])
    .chain(services.into_iter().flatten().map(Object::Service))
    .chain(services::members(pool, stage).map(Object::Service))
    .collect()
}

impl Pool {
    /// The labels that select its pods.
    pub(crate) fn selector(&self) -> BTreeMap<String, String> {
        self.owner.selector(&self.name.name)
    }

    /// The metadata of an object called after the StatefulSet and a suffix.
    pub(crate) fn meta(&self, suffix: &str) -> ObjectMeta {
        let name = format!("{}{suffix}", self.set);
        self.owner.meta(name, &self.name.name)
    }
}

/// A ServiceAccount without permissions or token, so that a compromised member cannot use the API server.
fn service_account(pool: &Pool) -> ServiceAccount {
    let mut metadata = pool.meta("");
    identity::add_to_account(&mut metadata, pool);
    ServiceAccount {
        metadata,
        automount_service_account_token: Some(false),
        ..ServiceAccount::default()
    }
}
