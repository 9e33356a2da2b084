//! Builds the members' command-line flags, which carry access restrictions.
//!
//! An older image exits on an unknown flag, whereas it would ignore a variable and serve without the
//! restriction. Unlike a key in the shared configuration file, a flag reaches only updated pods.

use crate::Env;
use crate::common::hosts::{client_names, pod_patterns};
use crate::pool::Pool;

/// The container's `args`, if it has any.
pub(super) fn args(pool: &Pool, env: &Env) -> Option<Vec<String>> {
    let mut flags = pool.flags.clone();
    if pool.port("client").is_some() {
        if let Some(additional) = &pool.allowed_hosts {
            let mut hosts = client_names(&pool.owner, pool.name, env);
            hosts.extend(pod_patterns(&pool.owner, pool.name, env));
            hosts.extend_from_slice(additional);
            flags.push(format!("--allowed-hosts={}", hosts.join(",")));
        }
        if !pool.allowed_origins.is_empty() {
            flags.push(format!(
                "--allowed-origins={}",
                pool.allowed_origins.join(",")
            ));
        }
    }
    (!flags.is_empty()).then_some(flags)
}
