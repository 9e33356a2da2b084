//! Mounts a tenant's grants in its workers, and webhook Secrets in the schedulers.
//!
//! The folders are passed as flags, so that an older image refuses them instead of ignoring them.

use crate::pool::{Mount, MountSource, Pool};
use crate::{Env, Platform};

/// A missing Secret fails only the jobs and webhooks that use it.
pub(super) fn add_secrets(pool: &mut Pool, names: &[String], env: &Env) {
    add_folder(
        pool,
        "secrets-dir",
        "/etc/quorate-secrets",
        names,
        MountSource::OptionalSecret,
        env,
    );
}

pub(super) fn add_volumes(pool: &mut Pool, claims: &[String], env: &Env) {
    add_folder(
        pool,
        "volumes-dir",
        "/var/quorate-volumes",
        claims,
        MountSource::Claim,
        env,
    );
}

fn add_folder(
    pool: &mut Pool,
    flag: &str,
    folder: &str,
    names: &[String],
    source: fn(String) -> MountSource,
    env: &Env,
) {
    if names.is_empty() {
        return;
    }
    pool.flags.push(format!("--{flag}={folder}"));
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
