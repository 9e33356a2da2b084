//! The edits of a CommitLog that delete records or ACLs. The warning of `spec.deletedTopics` is not among
//! them, because it also applies to a new resource on retained volumes.

use std::collections::BTreeMap;

use quorate_api::commit_log::DeclaredTopic;
use quorate_api::{CommitLog, CommitLogSpec};
use quorate_topic_configs::{deletion, find, reset_risk};

use crate::Impact;

const DEFAULT_REPLICATION_FACTOR: i32 = 3;

type Configs = BTreeMap<String, String>;

pub(super) fn of(old: &CommitLog, new: &CommitLogSpec) -> Vec<Impact> {
    let (before, after) = (old.spec.topics.retention_ms, new.topics.retention_ms);
    let effect = "older records are deleted from all topics that do not set retention.ms";
    let retention = Impact::of_limit("spec.topics.retentionMs", before, after, effect);
    let mut found = Vec::from_iter(retention);
    found.extend(of_users(&old.spec, new));
    let declarations = old.status.as_ref().and_then(|it| it.declarations.as_ref());
    let is_applied = declarations.is_none_or(|it| it.pending.is_none());
    for (index, topic) in new.declared_topics.iter().enumerate() {
        let earlier = old
            .spec
            .declared_topics
            .iter()
            .find(|it| it.name == topic.name);
        let factor = earlier.and_then(|it| it.replication_factor);
        found.extend(of_replicas(topic, factor, old.spec.brokers));
        let earlier = earlier.and_then(|it| it.configs.as_ref());
        let Some(configs) = topic.configs.as_ref().filter(|it| earlier != Some(*it)) else {
            continue;
        };
        let field = format!("spec.declaredTopics[{}].configs", topic.name);
        for (name, value) in earlier.into_iter().flatten() {
            // A reset applies at once, but the brokers keep the old default until they restart.
            if !configs.contains_key(name)
                && let Some(default) = default(name, before.min(after))
                && let Some(risk) = reset_risk(name, value, &default)
            {
                let reset = Impact::new(format!("{field}.{name}"), risk)
                    .with_values(format!("{value:?}"), format!("{default:?}"))
                    .unless_stated(format!("/spec/declaredTopics/{index}/configs/{name}"));
                found.push(reset);
            }
        }
        // The topic may have other configs than those that the brokers have not applied.
        match earlier.filter(|_| is_applied) {
            Some(earlier) => found.extend(of_named(&field, earlier, configs, before)),
            None => found.push(of_adoption(&field, configs)),
        }
    }
    found
}

/// Removing the users deletes their ACLs. That grants access if one denied it, or if a resource
/// without an ACL is open to all.
fn of_users(old: &CommitLogSpec, new: &CommitLogSpec) -> Option<Impact> {
    let mut acls = old.users.iter().flat_map(|user| &user.acls);
    let restricts = acls.any(|acl| acl.deny || new.auth.allow_everyone_if_no_acl_found);
    let effect = "the ACLs that restrict access are deleted (`users: []` accepts that)";
    (restricts && new.users.is_empty()).then(|| Impact::of_defaulted("spec.users", effect))
}

/// A lower replication factor deletes copies of the records. Without an earlier one, the topic is
/// assumed to have the default.
fn of_replicas(topic: &DeclaredTopic, before: Option<i32>, brokers: i32) -> Option<Impact> {
    let after = topic.replication_factor?;
    let field = format!("spec.declaredTopics[{}].replicationFactor", topic.name);
    let effect =
        format!("each partition keeps {after} of its replicas, and the others are deleted");
    match before {
        Some(before) => {
            (after < before).then(|| Impact::new(field, effect).with_values(before, after))
        }
        None => (after < brokers.min(DEFAULT_REPLICATION_FACTOR))
            .then(|| Impact::new(field, format!("if the topic exists, {effect}"))),
    }
}

fn default(name: &str, retention_ms: i64) -> Option<String> {
    match name {
        "retention.ms" => Some(retention_ms.to_string()),
        _ => Some(find(name)?.default.to_owned()),
    }
}

fn of_named(field: &str, old: &Configs, new: &Configs, retention_ms: i64) -> Vec<Impact> {
    let impacts = new.iter().filter_map(|(name, value)| {
        let before = old
            .get(name)
            .cloned()
            .or_else(|| default(name, retention_ms))?;
        let effect = deletion(name, Some(&before), value)?;
        Some(Impact::new(format!("{field}.{name}"), effect).with_values(before, value))
    });
    impacts.collect()
}

/// Only the brokers know whether the topic exists, and which configs it has.
fn of_adoption(field: &str, configs: &Configs) -> Impact {
    let named = configs
        .iter()
        .filter_map(|(name, value)| deletion(name, None, value));
    let effects: Vec<_> = named.chain(["omitted configs are reset"]).collect();
    let effect = format!(
        "if the topic exists, {}. The brokers refuse a reset that could delete records",
        effects.join(", and ")
    );
    Impact::new(field, effect)
}
