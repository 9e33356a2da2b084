//! The operator's validation of a StreamProcessor spec: the CRD's CEL rules, the script and its
//! connections.

use quorate_api::spec::{CommonFields, KindSpec};
use quorate_api::stream_processor::{
    DeliveryGuarantee, LateRows, StreamProcessor, StreamProcessorLimits,
};
use quorate_stream_sql::{Mode, Plan, compile, compile_accepted};
use quorate_wire::BackupLocation;
use quorate_wire::DataSettings;
use quorate_wire::stream_processor::{Guarantee, Job};

use super::connections::Bindings;
use super::constants::NAMES;
use super::{commit_log, edit};
use crate::common::auth::password_secret;
use crate::common::backup::BackupPlan;
use crate::common::check::{Checked, ValidationErrors};
use crate::common::data_settings::{limit, ranked};
use crate::common::location::{StoreAccess, locate};
use crate::common::memory::{MIB, with_memory};
use crate::common::owner::spec_version;
use crate::common::rules::Rules;
use crate::pool::CommonSpec;
use crate::{Env, Invalid};

/// A StreamProcessor whose every field was checked. Only [`validate`] makes one.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidStreamProcessor {
    pub(super) common: CommonSpec,
    pub(super) replicas: i32,
    pub(super) job: Job,
    /// What sending `job` does to the state, unless the script stays as it is.
    pub(super) edit: Option<String>,
    pub(super) bindings: Bindings,
    pub(super) checkpoints: Option<(BackupLocation, StoreAccess)>,
    pub(super) freshness_objective_ms: i64,
    pub(super) drops_late_rows: bool,
    pub(super) limits: Checked<StreamProcessorLimits>,
    /// The Secret with the password. `None` if clients are anonymous.
    pub(super) auth: Option<String>,
}

/// The rules of the CRD.
pub(super) static RULES: Rules<StreamProcessor> = Rules::new(&[]);

/// Explains [`required_memory`] in an error message.
const MEMORY_BREAKDOWN: &str =
    "limits.stateCacheBytes, four times limits.stateBufferBytes, and 128Mi";

/// Checks the CRD's rules and what they cannot express, and returns all errors.
pub fn validate(
    resource: &StreamProcessor,
    env: &Env,
) -> Result<ValidStreamProcessor, Vec<Invalid>> {
    let spec = &resource.spec;
    let mut errors = ValidationErrors::from(RULES.validate(resource));
    let resources = with_memory(
        &spec.resources,
        required_memory(&spec.limits),
        MEMORY_BREAKDOWN,
        "these limits",
        &mut errors,
    );
    let raw = CommonFields {
        resources: &resources,
        ..spec.common()
    };
    let mut common =
        CommonSpec::checked(NAMES, resource, raw, Some(&spec.storage), env, &mut errors);
    common.backup = BackupPlan::checked(
        spec.backup.as_ref(),
        spec.restore_from.as_ref(),
        data_settings(spec),
        &resource.metadata,
        resource.status.as_ref().and_then(|it| it.backup.as_ref()),
        &mut errors,
    );
    let checkpoints = &spec.checkpoints;
    if spec.freshness_objective_ms <= checkpoints.interval_ms {
        errors.add(
            "spec.freshnessObjectiveMs",
            "must exceed checkpoints.intervalMs: raise it, or checkpoint more often",
        );
    }
    let (plan, edit) = checked_script(resource).unwrap_or_else(|error| {
        errors.add(error.field, error.message);
        (None, None)
    });
    if let Some(dead_letter) = &spec.dead_letter
        && plan
            .iter()
            .flat_map(Plan::kafka_tables)
            .any(|table| table.topics.contains(&dead_letter.topic))
    {
        errors.add("spec.deadLetter.topic", "must not be the topic of a table");
    }
    let checkpoints = locate("spec.checkpoints", checkpoints.location(), &mut errors);
    if let Some((_, access)) = &checkpoints {
        common
            .backup
            .add_identity("spec.checkpoints", access, &mut errors);
    }
    let valid = ValidStreamProcessor {
        auth: password_secret(&spec.auth, &common.owner.base_name()),
        replicas: spec.replicas,
        job: job(resource, env),
        edit,
        bindings: Bindings::checked(resource, &common.owner, plan.as_ref(), env, &mut errors),
        common,
        checkpoints,
        freshness_objective_ms: spec.freshness_objective_ms,
        drops_late_rows: spec.late_rows == Some(LateRows::Drop),
        limits: Checked::new(spec.limits.clone()),
    };
    errors.into_result(valid)
}

/// The plan of the script, and the description of its edit.
fn checked_script(resource: &StreamProcessor) -> Result<(Option<Plan>, Option<String>), Invalid> {
    let sql = &resource.spec.sql;
    let plan = if sql.trim().is_empty() {
        Ok(None)
    } else if edit::accepted(resource).is_some_and(|job| job.sql == *sql) {
        compile_accepted(sql, Mode::Resource).map(Some)
    } else {
        compile(sql).map(Some)
    };
    let plan = plan.map_err(|error| Invalid {
        field: "spec.sql".into(),
        message: error.to_string(),
    })?;
    Ok((plan, edit::check(edit::accepted(resource), &resource.spec)?))
}

fn job(resource: &StreamProcessor, env: &Env) -> Job {
    let (spec, record) = (&resource.spec, edit::record(resource));
    let addresses = commit_log::addresses(resource, env);
    Job {
        generation: spec_version(
            &resource.metadata,
            resource.status.as_ref().map(|it| &it.common),
        ),
        replicas: spec.replicas.unsigned_abs(),
        sql: record.sql,
        reset: record.reset,
        // The connection's entry turns TLS on, so that the job does not change with the CommitLog.
        registry_url: addresses
            .as_ref()
            .map(|[_, registry]| format!("http://{registry}")),
        bootstrap_servers: addresses.map(|[brokers, _]| brokers),
        guarantee: match spec.guarantee {
            DeliveryGuarantee::ExactlyOnce => Guarantee::ExactlyOnce,
            DeliveryGuarantee::AtLeastOnce => Guarantee::AtLeastOnce,
        },
        checkpoint_interval_ms: spec.checkpoints.interval_ms.unsigned_abs(),
        standby_copies: spec.standby_copies.unsigned_abs(),
        state_ttl_ms: spec
            .state_ttl_seconds
            .map(|seconds| seconds.unsigned_abs().saturating_mul(1000)),
        dead_letter_topic: spec.dead_letter.as_ref().map(|it| it.topic.clone()),
    }
}

/// A member holds the open epoch, and the previous one together with its encoded file.
fn required_memory(limits: &StreamProcessorLimits) -> u128 {
    let least = quorate_wire::stream_processor::STATE_CACHE_BYTES.default;
    let [cache, buffer] = [
        limits.state_cache_bytes.unwrap_or(least),
        limits.state_buffer_bytes,
    ]
    .map(|it| u128::from(it.unsigned_abs()));
    (cache + 4 * buffer).div_ceil(MIB) * MIB + 128 * MIB
}

/// A dead-letter topic keeps the records that the job skips. The savepoint itself has the script,
/// and members refuse one that cannot use its state.
fn data_settings(spec: &quorate_api::StreamProcessorSpec) -> DataSettings {
    let topic = spec.dead_letter.as_ref().map(|it| it.topic.as_str());
    DataSettings::from([
        limit("stateTtlSeconds", spec.state_ttl_seconds),
        ranked(
            "deadLetter.topic",
            topic.is_some().into(),
            topic.unwrap_or("unset").into(),
        ),
    ])
}
