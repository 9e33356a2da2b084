//! The operator's validation of a CommitLog spec: the CRD's CEL rules, and the checks that they cannot express.

use quorate_api::commit_log::{
    CommitLogAuth, CommitLogRebalance, ExternalAddress, ExternalListener,
};
use quorate_api::spec::KindSpec;
use quorate_api::{CommitLog, CommitLogLimits, CommitLogTopics};
use quorate_wire::DataSettings;

use super::constants::{NAMES, POOL};
use super::declarations::{self, file::DeclarationsFile};
use super::listener::{add_certificate_names, recorded_addresses};
use super::{oauth, users};
use crate::common::backup::BackupPlan;
use crate::common::check::{Checked, ValidationErrors};
use crate::common::data_settings::limit;
use crate::common::hosts::pod_host;
use crate::common::rules::Rules;
use crate::pool::CommonSpec;
use crate::{Env, Invalid};

/// A CommitLog whose every field was checked. Only [`validate`] makes one.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidCommitLog {
    pub(super) common: CommonSpec,
    pub(super) brokers: i32,
    pub(super) rebalance: CommitLogRebalance,
    pub(super) auth: Option<CommitLogAuth>,
    pub(super) declarations: Option<DeclarationsFile>,
    pub(super) external_listener: Option<ExternalListener>,
    pub(super) external_addresses: Vec<ExternalAddress>,
    pub(super) topics: Checked<CommitLogTopics>,
    pub(super) limits: Checked<CommitLogLimits>,
    /// The advertised host, with a variable reference in place of the pod name.
    pub(super) advertised_host: String,
}

impl ValidCommitLog {
    /// Whether there is more than one broker.
    pub(super) fn is_cluster(&self) -> bool {
        self.brokers > 1
    }
}

/// The rules of the CRD.
pub(super) static RULES: Rules<CommitLog> = Rules::new(&[]);

/// Checks the CRD's rules and what they cannot express, and returns all errors.
pub fn validate(resource: &CommitLog, env: &Env) -> Result<ValidCommitLog, Vec<Invalid>> {
    let spec = &resource.spec;
    let mut errors = ValidationErrors::from(RULES.validate(resource));
    let storage = Some(&spec.storage);
    let mut common = CommonSpec::checked(NAMES, resource, spec.common(), storage, env, &mut errors);
    common.backup = BackupPlan::checked(
        spec.backup.as_ref(),
        spec.restore_from.as_ref(),
        data_settings(spec),
        &resource.metadata,
        resource.status.as_ref().and_then(|it| it.backup.as_ref()),
        &mut errors,
    );
    common.backup.restores_at_startup = true;
    let external_listener = spec.listeners.as_ref().map(|all| all.external.clone());
    if let Some(listener) = &external_listener {
        errors.annotations("spec.listeners.external.annotations", &listener.annotations);
        add_certificate_names(resource, common.tls.as_mut().expect("every spec has tls"));
    }
    declarations::validate::check(resource, &mut errors);
    oauth::check(spec, &mut errors);
    let valid = ValidCommitLog {
        auth: users::resolved(&spec.auth, &common.owner.base_name()),
        declarations: DeclarationsFile::of(resource),
        external_listener,
        external_addresses: recorded_addresses(resource).to_vec(),
        advertised_host: pod_host(&common.owner, POOL, env, "$(QUORATE_NAME)"),
        common,
        brokers: spec.brokers,
        rebalance: spec.rebalance.clone().unwrap_or_default(),
        topics: Checked::new(spec.topics.clone()),
        limits: Checked::new(spec.limits.clone()),
    };
    errors.into_result(valid)
}

/// A backup has the configs that topics override, but not the retention that they inherit.
fn data_settings(spec: &quorate_api::CommitLogSpec) -> DataSettings {
    DataSettings::from([limit("topics.retentionMs", spec.topics.retention_ms)])
}
