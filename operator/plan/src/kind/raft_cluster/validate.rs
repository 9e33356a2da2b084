//! The operator's validation of a RaftCluster spec: the CRD's CEL rules, and the checks that they cannot express.

use quorate_api as api;
use quorate_api::RaftCluster;
use quorate_api::spec::KindSpec;
use quorate_wire::DataSettings;

use super::legacy;
use crate::common::auth::password_secret;
use crate::common::backup::BackupPlan;
use crate::common::check::{Checked, ValidationErrors};
use crate::common::data_settings::limit;
use crate::common::rules::Rules;
use crate::pool::CommonSpec;
use crate::{Env, Invalid};

/// A RaftCluster whose every field was checked. Only [`validate`] makes one.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidRaftCluster {
    pub(super) common: CommonSpec,
    /// The member ID that a rebuild is starting from.
    pub(super) survivor: Option<String>,
    pub(super) members: i32,
    pub(super) timing: Checked<api::RaftClusterTiming>,
    pub(super) snapshots: Checked<api::RaftClusterSnapshots>,
    pub(super) limits: Checked<api::RaftClusterLimits>,
    pub(super) etcd: Option<api::RaftClusterEtcd>,
    pub(super) history: Option<api::RaftClusterHistory>,
    /// The Secret with the password. `None` if clients are anonymous.
    pub(super) auth: Option<String>,
}

/// The rules of the CRD.
pub(super) static RULES: Rules<RaftCluster> = Rules::new(&[]);

/// Checks the CRD's rules and what they cannot express, and returns all errors.
pub fn validate(resource: &RaftCluster, env: &Env) -> Result<ValidRaftCluster, Vec<Invalid>> {
    let spec = &resource.spec;
    let mut errors = ValidationErrors::from(RULES.validate(resource));
    let (names, storage) = (legacy::names_of(resource), Some(&spec.storage));
    let common = CommonSpec::checked(names, resource, spec.common(), storage, env, &mut errors);
    let status = resource
        .status
        .as_ref()
        .and_then(|status| status.backup.as_ref());
    let backup = BackupPlan::checked(
        spec.backup.as_ref(),
        spec.restore_from.as_ref(),
        data_settings(spec),
        &resource.metadata,
        status,
        &mut errors,
    );
    let rebuild = resource
        .status
        .as_ref()
        .and_then(|status| status.common.rebuild.as_ref());
    let valid = ValidRaftCluster {
        auth: password_secret(&spec.auth, &common.owner.base_name()),
        common: CommonSpec { backup, ..common },
        survivor: rebuild
            .filter(|it| it.phase == api::RebuildPhase::Starting)
            .and_then(|it| it.incarnation.clone()),
        members: spec.members,
        timing: Checked::new(spec.timing.clone()),
        snapshots: Checked::new(spec.snapshots.clone()),
        limits: Checked::new(spec.limits.clone()),
        etcd: spec.etcd.clone(),
        history: spec.history.clone(),
    };
    errors.into_result(valid)
}

/// A key beyond the limit can be neither read nor deleted. A restore keeps no history anyway.
fn data_settings(spec: &quorate_api::RaftClusterSpec) -> DataSettings {
    DataSettings::from([limit("limits.maxKeyBytes", spec.limits.max_key_bytes)])
}
