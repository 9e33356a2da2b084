//! The operator's validation of a RateLimiter spec: the CRD's CEL rules, and the checks that they cannot express.

use quorate_api::rate_limiter::{Backpressure, VOLUME_STAYS};
use quorate_api::spec::{CommonFields, KindSpec};
use quorate_api::{RateLimitRule, RateLimiter, RateLimiterLimits, RateLimiterMode};
use quorate_wire::rate_limiter as wire;

use super::constants::NAMES;
use crate::common::auth::password_secret;
use crate::common::check::{Checked, ValidationErrors, is_dns_subdomain};
use crate::common::endpoint::locate;
use crate::common::memory::{MIB, with_memory};
use crate::common::owner::spec_version;
use crate::common::rules::Rules;
use crate::maintenance::last_applied;
use crate::pool::CommonSpec;
use crate::{Env, Invalid};

/// A RateLimiter whose every field was checked. Only [`validate`] makes one.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidRateLimiter {
    pub(super) common: CommonSpec,
    pub(super) mode: RateLimiterMode,
    pub(super) replicas: i32,
    /// The version of these rules, derived from the resource's generation.
    pub(super) generation: u64,
    pub(super) rules: Checked<Vec<wire::Rule>>,
    pub(super) backpressure: Checked<wire::Backpressure>,
    /// The Secret with the administrator's password.
    pub(super) policy_secret: Option<String>,
    pub(super) response_headers: bool,
    /// The Secret with the password. `None` if clients are anonymous.
    pub(super) auth: Option<String>,
    pub(super) limits: Checked<RateLimiterLimits>,
}

/// The rules of the CRD.
pub(super) static RULES: Rules<RateLimiter> = Rules::new(&[]);

/// The size of a counter, including its index entry.
const BYTES_PER_COUNTER: u128 = wire::BYTES_PER_COUNTER as u128;
/// Explains [`required_memory`] in an error message.
const MEMORY_BREAKDOWN: &str = "80 bytes for each of limits.maxCounters, and 128Mi";

/// Checks the CRD's rules and what they cannot express, and returns all errors.
pub fn validate(resource: &RateLimiter, env: &Env) -> Result<ValidRateLimiter, Vec<Invalid>> {
    let spec = &resource.spec;
    let errors = RULES.validate(resource);
    let [is_readable, has_readable_services] = ["spec.rules", "spec.backpressure"]
        .map(|field| !errors.iter().any(|it| it.field.starts_with(field)));
    let mut errors = ValidationErrors::from(errors);
    // Rules that exceed the schema's bounds are already reported, and may not parse.
    let rules = match is_readable {
        true => rules(&spec.rules, &mut errors),
        false => Vec::new(),
    };
    let backpressure = if has_readable_services {
        backpressure(spec.backpressure.as_ref(), &rules, &mut errors)
    } else {
        wire::Backpressure::default()
    };
    let policy_secret = spec.policy_api.as_ref().map(|it| it.secret_name.clone());
    if !policy_secret.as_deref().is_none_or(is_dns_subdomain) {
        errors.add(
            "spec.policyApi.secretName",
            "must be the name of a Secret in the same namespace, with the key password",
        );
    }
    let counters = u128::try_from(spec.limits.max_counters).unwrap_or(0);
    let (needed, field) = (required_memory(counters), "limits.maxCounters");
    let resources = with_memory(
        &spec.resources,
        needed,
        MEMORY_BREAKDOWN,
        field,
        &mut errors,
    );
    let raw = CommonFields {
        resources: &resources,
        ..spec.common()
    };
    let status = resource.status.as_ref().map(|status| &status.common);
    let current_size = status.and_then(|it| it.storage_size.as_deref());
    let storage = spec.storage.sized(required_disk(counters), current_size);
    let storage = spec.is_persistent().then_some(&storage);
    let had_volumes = || {
        let applied = last_applied::<RateLimiter>(&serde_json::json!(resource));
        applied.is_some_and(|it| it.spec.is_persistent())
    };
    if !spec.is_persistent() && had_volumes() {
        errors.add("spec.persistence", VOLUME_STAYS.1);
    }
    let common = CommonSpec::checked(NAMES, resource, raw, storage, env, &mut errors);
    let valid = ValidRateLimiter {
        auth: password_secret(&spec.auth, &common.owner.base_name()),
        common,
        mode: spec.mode,
        replicas: spec.replicas,
        generation: spec_version(&resource.metadata, status),
        rules: Checked::new(rules),
        backpressure: Checked::new(backpressure),
        policy_secret,
        response_headers: spec.response_headers,
        limits: Checked::new(spec.limits.clone()),
    };
    errors.into_result(valid)
}

/// Converts the rules to their wire form, and validates them with the members' own checks.
fn rules(rules: &[RateLimitRule], errors: &mut ValidationErrors) -> Vec<wire::Rule> {
    let read = serde_json::to_value(rules).and_then(serde_json::from_value::<Vec<wire::Rule>>);
    match read {
        Ok(rules) => {
            for error in wire::validate_rules(&rules) {
                errors.add(format!("spec.{}", error.field), error.message);
            }
            rules
        }
        Err(error) => {
            errors.add("spec.rules", error.to_string());
            Vec::new()
        }
    }
}

/// Like [`rules`], for the protected services.
fn backpressure(
    spec: Option<&Backpressure>,
    rules: &[wire::Rule],
    errors: &mut ValidationErrors,
) -> wire::Backpressure {
    let read =
        serde_json::to_value(spec).and_then(serde_json::from_value::<Option<wire::Backpressure>>);
    let backpressure = match read {
        Ok(read) => read.unwrap_or_default(),
        Err(error) => {
            errors.add("spec.backpressure", error.to_string());
            return wire::Backpressure::default();
        }
    };
    for error in backpressure.validate(rules) {
        errors.add(format!("spec.{}", error.field), error.message);
    }
    let is_base_url = |url: &str| {
        matches!(url.split_once("://"), Some(("http" | "https", _)))
            && url
                .bytes()
                .all(|byte| byte.is_ascii_graphic() && !b"?#".contains(&byte))
            && locate(url).is_some()
    };
    for (at, service) in backpressure.services.iter().enumerate() {
        if service
            .prometheus
            .as_ref()
            .is_some_and(|it| !is_base_url(&it.url))
        {
            errors.add(
                format!("spec.backpressure.services[{at}].prometheus.url"),
                "must be http[s]://HOST[:PORT][/PATH], without credentials or a query",
            );
        }
    }
    backpressure
}

/// A member's peak disk use: two checkpoints, and 256 MiB for the Raft log and the free-space reserve.
fn required_disk(counters: u128) -> u128 {
    2 * counters * BYTES_PER_COUNTER + 256 * MIB
}

/// A member's peak memory: the counters, and 128 MiB for connections and the program.
fn required_memory(counters: u128) -> u128 {
    (counters * BYTES_PER_COUNTER).div_ceil(MIB) * MIB + 128 * MIB
}
