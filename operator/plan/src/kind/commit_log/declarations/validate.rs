//! Validates `spec.declaredTopics`, `spec.deletedTopics` and `spec.users`. The brokers validate
//! topic configs, which depend on their version.

use std::collections::BTreeSet;
use std::net::IpAddr;

use quorate_api::CommitLogSpec;
use quorate_api::commit_log::{AclResource, AclRule};
use serde_json::json;

use crate::common::check::ValidationErrors;
use crate::common::kafka_names::{check_pattern, is_topic_name};

/// The status holds two more copies of the spec, and kubectl's annotation is limited to 256 KiB.
const MAX_BYTES: usize = 200 << 10;
const INTERNAL_TOPICS: [&str; 3] = ["__consumer_offsets", "__transaction_state", "_schemas"];

pub fn check(spec: &CommitLogSpec, errors: &mut ValidationErrors) {
    check_topics(spec, errors);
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

fn check_users(spec: &CommitLogSpec, errors: &mut ValidationErrors) {
    let mut seen = BTreeSet::new();
    for (index, user) in spec.users.iter().enumerate() {
        let Some(auth) = &spec.auth else {
            return errors.add("spec.users", "needs spec.auth");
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
