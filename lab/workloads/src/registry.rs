//! The systems that the lab has clients for.

use std::sync::Arc;

use anyhow::{Context, Result};
use quorate_check::Checker;
use quorate_history::Recorder;
use quorate_resource_client::Access;

use crate::config::Config;
use crate::driver::Driver;
use crate::endpoints::{Credentials, Endpoints};
use crate::running::Running;
use crate::system::System;
use crate::{
    cache, commit_log, etcd, geo_store, job_queue, kv_store, raft_cluster, rate_limiter, redis,
    stream_processor,
};

const SYSTEMS: &[System] = &[
    raft_cluster::SYSTEM,
    cache::SYSTEM,
    rate_limiter::SYSTEM,
    commit_log::SYSTEM,
    geo_store::SYSTEM,
    job_queue::SYSTEM,
    kv_store::SYSTEM,
    stream_processor::SYSTEM,
    etcd::SYSTEM,
    redis::SYSTEM,
    commit_log::KAFKA,
];

fn system(config: &Config) -> Option<&'static System> {
    SYSTEMS.iter().find(|system| system.name == config.system)
}

fn driver(config: &Config) -> Result<Box<dyn Driver>> {
    let system = system(config).with_context(|| {
        let names: Vec<_> = SYSTEMS.iter().map(|system| system.name).collect();
        format!(
            "the lab has no client for {:?}; use one of {}",
            config.system,
            names.join(", ")
        )
    })?;
    (system.driver)(config)
}

/// Refuses a workload or an option that the system cannot express.
pub fn supports(config: &Config) -> Result<()> {
    driver(config).map(drop)
}

/// Adds the spec fields that a kind's workload needs.
pub fn complete_spec(kind: &str, spec: &mut serde_json::Value) {
    if kind == stream_processor::SYSTEM.name && spec["sql"].is_null() {
        spec["sql"] = stream_processor::PIPELINE_SQL.into();
    }
}

/// The checkers of a plan that names none.
pub fn default_checkers(config: &Config) -> Vec<Checker> {
    system(config).map_or_else(Vec::new, |system| (system.checkers)(config))
}

/// Waits until the system serves, and starts the clients.
pub async fn start(
    config: Config,
    endpoints: Endpoints,
    recorder: Arc<Recorder>,
) -> Result<Running> {
    Running::start(driver(&config)?, &config, endpoints, recorder).await
}

/// The login that a resource requires, from its Secrets.
pub(crate) async fn credentials(access: &Access) -> Result<Option<Credentials>> {
    let kind = &access.resource()["kind"];
    if kind == commit_log::SYSTEM.name {
        let login = quorate_kind_clients::commit_log::login(access, None).await?;
        return Ok(login.map(|(user, password)| Credentials {
            user: Some(user),
            password,
        }));
    }
    let password = if kind == job_queue::SYSTEM.name {
        Some(quorate_kind_clients::job_queue::token(access, None, false).await?)
    } else {
        let password = access.password().await?.map(String::from_utf8);
        password.transpose().context("the password is not UTF-8")?
    };
    Ok(password.map(|password| Credentials {
        user: None,
        password,
    }))
}

#[cfg(test)]
mod tests {
    use quorate_lab_plan::Plan;

    use super::*;

    #[test]
    fn a_refusal_names_the_option() {
        for (system, workload, field) in [
            ("GeoStore", "bank", "type"),
            ("GeoStore", "set, reads: linearizable", "reads"),
            ("RaftCluster", "log", "type"),
            ("RaftCluster", "lock, reads: stale", "reads"),
            ("RaftCluster", "set, deletes: true", "deletes"),
            ("RaftCluster", "mixed", "type"),
            ("KvStore", "mixed, reads: stale", "reads"),
            ("etcd", "bank, keys: 1", "keys"),
            ("etcd", "set, keys: 0", "keys"),
            ("redis", "set, writes: all", "writes"),
            ("Cache", "set, routing: random", "routing"),
        ] {
            let Plan { workload, .. } =
                Plan::parse(&format!("{{target: Any, workload: {{type: {workload}}}}}")).unwrap();
            let config = Config {
                system: system.into(),
                spec: ().into(),
                workload,
                concurrency: 1,
                rate: 1.0,
                seed: 0,
            };
            let error = supports(&config).unwrap_err().to_string();
            assert!(error.starts_with(&format!("workload.{field}: ")), "{error}");
        }
    }
}
