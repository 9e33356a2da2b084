//! Mounts a tenant's grants in its workers, and webhook Secrets in the schedulers.

use crate::pool::{Mount, MountSource, Pool};
use crate::{Env, Platform};

/// A missing Secret fails only the jobs and webhooks that use it.
pub(super) fn add_secrets(pool: &mut Pool, names: &[String], env: &Env) {
    add_folder(
        pool,
        "QUORATE_SECRETS_DIR",
        "/etc/quorate-secrets",
        names,
        MountSource::OptionalSecret,
        env,
    );
}

pub(super) fn add_volumes(pool: &mut Pool, claims: &[String], env: &Env) {
    add_folder(
        pool,
        "QUORATE_VOLUMES_DIR",
        "/var/quorate-volumes",
        claims,
        MountSource::Claim,
        env,
    );
}

fn add_folder(
    pool: &mut Pool,
    variable: &'static str,
    folder: &str,
    names: &[String],
    source: fn(String) -> MountSource,
    env: &Env,
) {
    if names.is_empty() {
        return;
    }
    pool.program.environment.push((variable, folder.into()));
    if env.platform == Platform::Local {
        // `quorate up` relocates only the paths of mounts.
        pool.mounts.push(Mount {
            path: folder.into(),
            source: MountSource::EmptyDir,
        });
    }
    pool.mounts.extend(names.iter().map(|name| Mount {
        path: format!("{folder}/{name}"),
        source: source(name.clone()),
    }));
}
