//! Validates a Cache.

use kube::core::Resource;
use quorate_api::{Acknowledge, Auth, Cache, CacheLimits, CacheMode, Eviction, quantity};

use super::shape::{NAMES, POOL};
use crate::common::check::{Checked, Faults};
use crate::common::hosts::{client_names, pod_patterns};
use crate::common::memory::{MIB, with_memory};
use crate::common::rules::Rules;
use crate::pool::{Basics, Given};
use crate::{Env, Invalid};

/// A Cache whose every field was checked. Only [`validate`] makes one.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidCache {
    pub(super) basics: Basics,
    pub(super) mode: CacheMode,
    pub(super) shards: i32,
    pub(super) replicas: i32,
    pub(super) acknowledge: Acknowledge,
    /// In bytes.
    pub(super) memory: u128,
    pub(super) eviction: Eviction,
    pub(super) ttl_jitter_percent: i32,
    pub(super) hot_key_requests: i32,
    pub(super) limits: Checked<CacheLimits>,
    pub(super) auth: Option<Auth>,
    /// Accepted HTTP `Host` names, besides the member's own address.
    pub(super) allowed_hosts: Vec<String>,
}

impl ValidCache {
    /// The number of members.
    pub(super) fn members(&self) -> i32 {
        match self.mode {
            CacheMode::Standalone => self.shards,
            CacheMode::Cluster => self.shards * (1 + self.replicas),
        }
    }
}

/// The rules of the CRD.
static RULES: Rules<Cache> = Rules::new(&["/spec/memory", "/spec/storage/size"]);

/// Explains [`required_memory`] in an error message.
const PARTS: &str = "memory, an eighth of it and 64Mi";

/// Checks the CRD's rules and what they cannot express, and returns all errors. See [`validate_update`] for transition rules.
pub fn validate(resource: &Cache, env: &Env) -> Result<ValidCache, Vec<Invalid>> {
    let spec = &resource.spec;
    let mut faults = Faults::from(RULES.faults(resource));
    let memory = quantity::whole(&spec.memory).unwrap_or(0);
    let needed = needed(memory);
    let resources = with_memory(&spec.resources, needed, PARTS, "memory", &mut faults);
    let given = Given {
        image: spec.image.as_deref(),
        version: spec.version.as_deref(),
        storage: (spec.mode == CacheMode::Cluster).then_some(&spec.storage),
        resources: &resources,
        tls: spec.tls.as_ref(),
        service: &spec.service,
        monitoring: &spec.monitoring,
        slo: &spec.slo,
        logging: &spec.logging,
        rollout: spec.rollout.as_ref(),
        paused: spec.paused,
        pods: &spec.pods,
        pod_overrides: spec.pod_overrides.as_ref(),
    };
    let names = NAMES;
    let basics = Basics::checked::<Cache>(names, resource.meta(), &given, env, &mut faults);
    let mut allowed_hosts = client_names(&basics.owner, POOL, env);
    allowed_hosts.extend(pod_patterns(&basics.owner, POOL, env));
    let valid = ValidCache {
        basics,
        mode: spec.mode,
        shards: spec.shards,
        replicas: spec.replicas,
        acknowledge: spec.replication.acknowledge,
        memory,
        eviction: spec.eviction,
        ttl_jitter_percent: spec.ttl_jitter_percent,
        hot_key_requests: spec.hot_key_requests,
        limits: Checked::new(spec.limits.clone()),
        auth: spec.auth.clone(),
        allowed_hosts,
    };
    faults.unless_any(valid)
}

/// Checks the CRD's transition rules, for a host without an API server.
pub fn unchangeable(old: &Cache, new: &Cache) -> Result<(), Vec<Invalid>> {
    Faults::from(RULES.faults_of_change(old, new)).unless_any(())
}

/// A member's peak memory: the keys, an eighth for tables and fragmentation, and 64 MiB for the program.
fn needed(memory: u128) -> u128 {
    (memory + memory / 8).div_ceil(MIB) * MIB + 64 * MIB
}
