//! Validates a RaftCluster.

use kube::core::Resource;
use quorate_api as api;
use quorate_api::RaftCluster;

use super::legacy;
use super::shape::POOL;
use crate::common::canonical;
use crate::common::check::{Checked, Faults};
use crate::common::hosts::client_names;
use crate::common::rules::Rules;
use crate::pool::{Basics, Given};
use crate::{Env, Invalid};

/// A RaftCluster whose every field was checked. Only [`validate`] makes one.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidRaftCluster {
    pub(super) basics: Basics,
    pub(super) members: i32,
    pub(super) timing: Checked<api::RaftClusterTiming>,
    pub(super) snapshots: Checked<api::RaftClusterSnapshots>,
    pub(super) limits: Checked<api::RaftClusterLimits>,
    pub(super) allowed_hosts: Vec<String>,
    pub(super) allowed_origins: Vec<String>,
    /// Whether the first release created it; see [`legacy`].
    pub(super) is_legacy: bool,
}

/// The rules of the CRD.
static RULES: Rules<RaftCluster> = Rules::new(&["/spec/storage/size"]);

/// Checks the CRD's rules and what they cannot express, and returns all errors. See [`validate_update`] for transition rules.
pub fn validate(resource: &RaftCluster, env: &Env) -> Result<ValidRaftCluster, Vec<Invalid>> {
    let spec = &resource.spec;
    let mut faults = Faults::from(RULES.faults(resource));
    let given = Given {
        image: spec.image.as_deref(),
        version: spec.version.as_deref(),
        storage: Some(&spec.storage),
        resources: &spec.resources,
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
    let names = legacy::names_of(resource);
    let basics = Basics::checked::<RaftCluster>(names, resource.meta(), &given, env, &mut faults);
    let mut allowed_hosts = client_names(&basics.owner, POOL, env);
    allowed_hosts.extend(canonical::set(&spec.allowed_hosts));
    let valid = ValidRaftCluster {
        basics,
        members: spec.members,
        timing: Checked::new(spec.timing.clone()),
        snapshots: Checked::new(spec.snapshots.clone()),
        limits: Checked::new(spec.limits.clone()),
        allowed_hosts,
        allowed_origins: canonical::set(&spec.allowed_origins),
        is_legacy: legacy::is_legacy(resource),
    };
    faults.unless_any(valid)
}

/// Checks the CRD's transition rules, for a host without an API server.
pub fn unchangeable(old: &RaftCluster, new: &RaftCluster) -> Result<(), Vec<Invalid>> {
    Faults::from(RULES.faults_of_change(old, new)).unless_any(())
}
