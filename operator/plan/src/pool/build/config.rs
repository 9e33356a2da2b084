//! Builds the ConfigMap with the servers' configuration file, which is the same for all pods. Per-pod values and paths come from
//! environment variables, so that `quorate up` can relocate the paths.

use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;
use sha2::{Digest, Sha256};

use super::backup;
use crate::common::hosts::{client_names, pod_patterns};
use crate::common::memory::memory_budget;
use crate::digest::short;
use crate::pool::Pool;
use crate::{Env, Object};

/// The file's name in the ConfigMap.
pub(super) const FILE: &str = "config.yaml";

/// One ConfigMap for all revisions: a member that restarts in the middle of a roll may read the new file early, which
/// is harmless, since any two valid files can serve in one group.
pub(super) fn config_map(pool: &Pool, env: &Env) -> ConfigMap {
    let live = pool.program.live_file.iter();
    let live = live.map(|file| (file.name.to_owned(), file.content.clone()));
    let backup = backup_file(pool).map(|file| (backup::FILE.to_owned(), file));
    let survivor = pool
        .survivor
        .as_ref()
        .map(|id| format!("rebuildFrom: \"{id}\"\n"));
    ConfigMap {
        metadata: pool.meta("-config"),
        data: Some(
            live.chain(backup)
                .chain(pool.optional_files.iter().cloned())
                .chain([(
                    FILE.to_owned(),
                    yaml(pool, env) + &survivor.unwrap_or_default(),
                )])
                .collect(),
        ),
        ..ConfigMap::default()
    }
}

fn backup_file(pool: &Pool) -> Option<String> {
    let is_enabled = pool.backup.is_enabled();
    is_enabled.then(|| json!(pool.backup.config).to_string())
}

/// The pool's live ConfigMap with only its backup file brought up to date. `None` if that changes nothing.
pub(crate) fn with_current_backup_file(pool: &Pool, live: &[Object]) -> Option<Object> {
    let file = backup_file(pool)?;
    let mut wanted = ConfigMap {
        metadata: pool.meta("-config"),
        ..ConfigMap::default()
    };
    wanted.data = live.iter().find_map(|object| match object {
        Object::ConfigMap(live) if live.metadata.name == wanted.metadata.name => live.data.clone(),
        _ => None,
    });
    let previous = wanted
        .data
        .as_mut()?
        .insert(backup::FILE.into(), file.clone());
    (previous != Some(file)).then_some(Object::ConfigMap(wanted))
}

/// A digest of the settings whose change needs a restart. It omits the survivor of a rebuild, who is named only for one start.
pub(super) fn hash(pool: &Pool, env: &Env) -> String {
    short(Sha256::new_with_prefix(format!(
        "{FILE}\0{}\0",
        yaml(pool, env)
    )))
}

fn yaml(pool: &Pool, env: &Env) -> String {
    let format = pool.logging.format;
    format!(
        "cluster: \"{}\"\n{}{}{}drainTimeoutMs: {}\nlogFormat: {format}\nlogFilter: \"{}\"\n",
        pool.owner.cluster_id(),
        pool.program.config,
        memory_budget_line(pool).unwrap_or_default(),
        callers(pool, env),
        drain_timeout_ms(pool),
        pool.logging.filter
    )
}

fn memory_budget_line(pool: &Pool) -> Option<String> {
    // The memory of a pod that runs users' commands is for those.
    if pool.credentials.runs_user_code {
        return None;
    }
    let bytes = u64::try_from(memory_budget(&pool.resources)?).unwrap_or(u64::MAX);
    Some(format!("memoryBudgetBytes: {bytes}\n"))
}

/// The lines with the hosts and origins that the client listener accepts.
fn callers(pool: &Pool, env: &Env) -> String {
    if pool.port("client").is_none() {
        return String::new();
    }
    let mut hosts = client_names(&pool.owner, pool.name, env);
    hosts.extend(pod_patterns(&pool.owner, pool.name, env));
    hosts.extend_from_slice(&pool.allowed_hosts);
    format!(
        "allowedHosts: {}\nallowedOrigins: {}\n",
        json!(hosts.join(",")),
        json!(pool.allowed_origins.join(","))
    )
}

/// In-flight requests get a third of the grace period. The rest is for the leadership transfer and closing files.
fn drain_timeout_ms(pool: &Pool) -> i64 {
    pool.pods.termination_grace_period_seconds * 1000 / 3
}
