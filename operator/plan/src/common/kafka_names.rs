//! Validates the names of Kafka resources.

use quorate_api::TopicAccess;
use quorate_api::commit_log::AclResource;

use super::check::ValidationErrors;

const MAX_NAME_BYTES: usize = 249;
/// Limit on each list of an application's rights.
const MAX_PATTERNS: usize = 64;

pub(crate) fn is_topic_name(name: &str) -> bool {
    (1..=MAX_NAME_BYTES).contains(&name.len())
        && ![".", ".."].contains(&name)
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
}

/// Checks a name that may end with `*`.
pub(crate) fn check_pattern(
    field: String,
    resource: AclResource,
    pattern: &str,
    errors: &mut ValidationErrors,
) {
    let name = pattern.strip_suffix('*').unwrap_or(pattern);
    let is_valid = match resource {
        AclResource::Topic => is_topic_name(name),
        _ => (1..=MAX_NAME_BYTES).contains(&name.len()) && !name.contains('*'),
    };
    if !is_valid && pattern != "*" {
        errors.add(
            field,
            format!("must be a {resource:?} name, a prefix followed by *, or *"),
        );
    }
}

pub(crate) fn check_access(field: &str, access: &TopicAccess, errors: &mut ValidationErrors) {
    if access.read.is_empty() && access.write.is_empty() {
        errors.add(field, "needs a topic in read or write");
    }
    for (list, resource, patterns) in [
        ("read", AclResource::Topic, &access.read),
        ("write", AclResource::Topic, &access.write),
        ("groups", AclResource::Group, &access.groups),
        (
            "transactionalIds",
            AclResource::TransactionalId,
            &access.transactional_ids,
        ),
    ] {
        if patterns.len() > MAX_PATTERNS {
            errors.add(
                format!("{field}.{list}"),
                format!("has more than {MAX_PATTERNS} entries; use a prefix"),
            );
        }
        for (index, pattern) in patterns.iter().enumerate() {
            check_pattern(
                format!("{field}.{list}[{index}]"),
                resource,
                pattern,
                errors,
            );
        }
    }
}
