//! Validates `spec.declaredTopics`, `spec.deletedTopics` and `spec.users`.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::net::IpAddr;

use jiff::{Span, SpanRelativeTo};
use quorate_api::commit_log::{AclResource, AclRule, DeclaredTopic};
use quorate_api::{CommitLog, CommitLogSpec};
use quorate_topic_configs::{validate, validate_together};
use serde_json::json;

use crate::common::check::ValidationErrors;
use crate::common::kafka_names::{check_pattern, is_topic_name};

/// The status holds two more copies of the spec, and kubectl's annotation is limited to 256 KiB.
const MAX_BYTES: usize = 200 << 10;
const INTERNAL_TOPICS: [&str; 3] = ["__consumer_offsets", "__transaction_state", "_schemas"];

pub fn check(resource: &CommitLog, errors: &mut ValidationErrors) {
    let spec = &resource.spec;
    check_topics(spec, errors);
    check_configs(resource, errors);
    check_replication_factors(spec, errors);
    check_users(spec, errors);
    if json!([spec.declared_topics, spec.deleted_topics, spec.users])
        .to_string()
        .len()
        > MAX_BYTES
    {
        errors.add(
            "spec.declaredTopics",
            "exceeds 200 KiB together with deletedTopics and users; use prefixes in ACLs",
        );
    }
}

fn check_topics(spec: &CommitLogSpec, errors: &mut ValidationErrors) {
    let declared = spec.declared_topics.iter().enumerate();
    let declared =
        declared.map(|(index, it)| (format!("spec.declaredTopics[{index}].name"), &it.name));
    let deleted = spec.deleted_topics.iter().enumerate();
    let deleted = deleted.map(|(index, name)| (format!("spec.deletedTopics[{index}]"), name));
    let mut seen = BTreeSet::new();
    for (field, name) in declared.chain(deleted) {
        if !is_topic_name(name) {
            errors.add(field, "must be letters, digits, '.', '_' and '-'");
        } else if INTERNAL_TOPICS.contains(&name.as_str()) {
            errors.add(field, "is an internal topic; remove it");
        } else if !seen.insert(name) {
            errors.add(
                field,
                "is already in declaredTopics or deletedTopics; remove one",
            );
        }
    }
}

fn check_replication_factors(spec: &CommitLogSpec, errors: &mut ValidationErrors) {
    for (index, topic) in spec.declared_topics.iter().enumerate() {
        let Some(factor) = topic.replication_factor else {
            continue;
        };
        let field = format!("spec.declaredTopics[{index}].replicationFactor");
        let configs = topic.configs.as_ref();
        let min_isr = configs.and_then(|it| it.get("min.insync.replicas")?.parse::<i32>().ok());
        if factor > spec.brokers {
            let brokers = spec.brokers;
            errors.add(
                field,
                format!("exceeds spec.brokers ({brokers}); lower it, or add brokers"),
            );
        } else if let Some(min_isr) = min_isr.filter(|it| *it > factor) {
            errors.add(
                field,
                format!("is below the topic's min.insync.replicas ({min_isr}); change one of them"),
            );
        }
    }
}

/// Release 0.5.0 accepted any config. A defect that the brokers already run with must not stop the
/// reconcile; they report it as `DeclarationFailed`.
fn check_configs(resource: &CommitLog, errors: &mut ValidationErrors) {
    let recorded = LazyCell::new(|| {
        let status = resource.status.iter().map(|it| &it.common);
        let specs = status.flat_map(|it| {
            it.internal
                .applied_spec
                .iter()
                .chain(&it.internal.stable_spec)
        });
        Vec::from_iter(specs.flat_map(|it| serde_json::from_str::<CommitLogSpec>(it)))
    });
    for (index, topic) in resource.spec.declared_topics.iter().enumerate() {
        for defect in config_defects(&resource.spec, topic) {
            let is_inherited = recorded.iter().any(|spec| {
                let mut earlier = spec.declared_topics.iter();
                earlier
                    .any(|it| it.name == topic.name && config_defects(spec, it).contains(&defect))
            });
            if !is_inherited {
                errors.add(format!("spec.declaredTopics[{index}].configs"), defect);
            }
        }
    }
}

/// What the brokers would refuse.
fn config_defects(spec: &CommitLogSpec, topic: &DeclaredTopic) -> Vec<String> {
    let Some(configs) = &topic.configs else {
        return Vec::new();
    };
    let invalid = configs.iter().filter_map(|(name, value)| {
        let reason = validate(name, value).err()?;
        let number = without_unit(name, value).filter(|it| validate(name, it).is_ok());
        Some(match number {
            Some(number) => format!("{reason}; write \"{number}\""),
            None => reason,
        })
    });
    let mut defects: Vec<_> = invalid.collect();
    let get = |name: &str| configs.get(name).map(String::as_str);
    defects.extend(validate_together(get).err());
    if let Some(bytes) = get("max.message.bytes").and_then(|it| it.parse::<i64>().ok())
        && bytes > spec.limits.max_request_bytes
    {
        defects.push(format!(
            "max.message.bytes={bytes} exceeds the largest request: raise spec.limits.maxRequestBytes"
        ));
    }
    defects
}

/// The number that a value such as `7d` or `1Gi` stands for.
fn without_unit(name: &str, value: &str) -> Option<String> {
    let (nanos, unit) = match name.rsplit('.').next()? {
        "bytes" => (quorate_wire::quantity::nanos(value)?, 1_000_000_000),
        "ms" => {
            let span: Span = value.parse().ok()?;
            let duration = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
            (duration.as_nanos().try_into().ok()?, 1_000_000)
        }
        _ => return None,
    };
    nanos
        .is_multiple_of(unit)
        .then(|| (nanos / unit).to_string())
}

fn check_users(spec: &CommitLogSpec, errors: &mut ValidationErrors) {
    let mut seen = BTreeSet::new();
    for (index, user) in spec.users.iter().enumerate() {
        let Some(auth) = super::super::users::resolved(&spec.auth, "") else {
            return errors.add("spec.users", "cannot be combined with auth.anonymous");
        };
        let field = format!("spec.users[{index}]");
        if user.name.starts_with("User:") {
            errors.add(format!("{field}.name"), "must not start with User:");
        } else if !seen.insert(&user.name) {
            errors.add(format!("{field}.name"), "is listed twice; remove one");
        } else if !user.acls.is_empty() && auth.super_users.contains(&format!("User:{}", user.name))
        {
            errors.add(
                format!("{field}.acls"),
                "do not restrict a super user; remove them",
            );
        } else if user.name == "*" && user.quotas.is_some() {
            errors.add(format!("{field}.quotas"), "need the name of one user");
        }
        for (index, rule) in user.acls.iter().enumerate() {
            check_rule(&format!("{field}.acls[{index}]"), rule, errors);
        }
    }
}

fn check_rule(field: &str, rule: &AclRule, errors: &mut ValidationErrors) {
    let name = format!("{field}.name");
    match (rule.resource, &rule.name) {
        (AclResource::Cluster, None) => {}
        (AclResource::Cluster, Some(_)) => {
            errors.add(name, "does not apply to the cluster; remove it")
        }
        (_, None) => errors.add(name, "is required; * stands for all"),
        (resource, Some(pattern)) => check_pattern(name, resource, pattern, errors),
    }
    if rule
        .host
        .as_ref()
        .is_some_and(|it| it.parse::<IpAddr>().is_err())
    {
        errors.add(
            format!("{field}.host"),
            "must be an IP address; leave it out for all",
        );
    }
}
