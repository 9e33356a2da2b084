//! The ACLs in CommitLog's cluster metadata, with Kafka's codes and matching rules.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::{Acl, AclFilter};

use super::ClusterMetadata;
use super::outcome::{Outcome, refuse};

/// Limit on ACL bindings. Every change of the metadata sends all of them to each broker.
const MAX_ACLS: usize = 10_000;
/// Limit on a binding's resource name and principal.
const MAX_NAME_BYTES: usize = 1024;
/// The name of the cluster resource.
pub const CLUSTER_NAME: &str = "kafka-cluster";

const ANY: i8 = 1;
const MATCH: i8 = 2;
/// The pattern type of a whole name.
pub const LITERAL: i8 = 3;
/// The pattern type of a prefix.
pub const PREFIXED: i8 = 4;
/// The permission that overrides all others.
pub const DENY: i8 = 2;
/// The permission that grants an operation.
pub const ALLOW: i8 = 3;

/// The resource types that ACLs protect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    Topic = 2,
    Group,
    Cluster,
    TransactionalId,
}

/// The operations that ACLs grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    All = 2,
    Read,
    Write,
    Create,
    Delete,
    Alter,
    Describe,
    ClusterAction,
    DescribeConfigs,
    AlterConfigs,
    IdempotentWrite,
}

quorate_kafka::message! {
    /// All ACL bindings.
    struct Acls {
        /// The bindings by resource name or prefix.
        by_name: BTreeMap<String, BTreeSet<Acl>>,
    }
}

impl Acls {
    /// All bindings. Those of one resource pattern are adjacent.
    pub fn all(&self) -> impl Iterator<Item = &Acl> {
        self.by_name.values().flatten()
    }

    /// The bindings that cover a resource.
    pub fn covering(&self, resource: Resource, name: &str) -> impl Iterator<Item = &Acl> {
        let prefixes = (1..=name.len().min(MAX_NAME_BYTES)).filter_map(|end| name.get(..end));
        let candidates = prefixes
            .chain(["*"])
            .filter_map(|key| self.by_name.get(key))
            .flatten();
        candidates.filter(move |acl| acl.resource_type == resource as i8 && covers(acl, name))
    }

    /// The bindings that match a filter.
    pub fn matching(&self, filter: &AclFilter) -> impl Iterator<Item = &Acl> {
        let code = |wanted: i8, has: i8| wanted == ANY || wanted == has;
        let text = |wanted: &Option<String>, has: &String| {
            wanted.as_ref().is_none_or(|wanted| wanted == has)
        };
        self.all().filter(move |acl| {
            let has_pattern = match filter.pattern {
                MATCH => filter.name.as_ref().is_none_or(|name| covers(acl, name)),
                pattern => code(pattern, acl.pattern) && text(&filter.name, &acl.name),
            };
            has_pattern
                && code(filter.resource_type, acl.resource_type)
                && text(&filter.principal, &acl.principal)
                && text(&filter.host, &acl.host)
                && code(filter.operation, acl.operation)
                && code(filter.permission, acl.permission)
        })
    }
}

fn covers(acl: &Acl, name: &str) -> bool {
    match acl.pattern {
        PREFIXED => name.starts_with(&acl.name),
        _ => acl.name == name || acl.name == "*",
    }
}

/// Why a binding could never apply, if so.
pub fn invalid_reason(acl: &Acl) -> Option<&'static str> {
    let checks = [
        (
            (Resource::Topic as i8..=Resource::TransactionalId as i8).contains(&acl.resource_type),
            "the resource must be a topic, a group, the cluster or a transactional id",
        ),
        (
            acl.resource_type != Resource::Cluster as i8 || acl.name == CLUSTER_NAME,
            "the name of the cluster resource is kafka-cluster",
        ),
        (
            (1..=MAX_NAME_BYTES).contains(&acl.name.len()) && acl.principal.len() <= MAX_NAME_BYTES,
            "names and principals have 1 to 1024 bytes",
        ),
        (
            [LITERAL, PREFIXED].contains(&acl.pattern),
            "the pattern must be literal or prefixed",
        ),
        (
            acl.principal.starts_with("User:"),
            "the principal must start with User:",
        ),
        (
            acl.host == "*" || acl.host.parse::<std::net::IpAddr>().is_ok(),
            "the host must be an IP address or *",
        ),
        (
            (Operation::All as i8..=Operation::IdempotentWrite as i8).contains(&acl.operation),
            "the operation is not supported",
        ),
        (
            [ALLOW, DENY].contains(&acl.permission),
            "the permission must be allow or deny",
        ),
    ];
    checks
        .into_iter()
        .find_map(|(holds, reason)| (!holds).then_some(reason))
}

impl ClusterMetadata {
    pub(super) fn create_acls(&mut self, new: Vec<Acl>) -> Result<i64, Outcome> {
        let mut acls = Acls::clone(&self.acls);
        for acl in new {
            acls.by_name
                .entry(acl.name.clone())
                .or_default()
                .insert(acl);
        }
        if acls.all().count() > MAX_ACLS {
            return refuse(
                ErrorCode::POLICY_VIOLATION,
                format!("a cluster has at most {MAX_ACLS} ACLs; use prefixed patterns"),
            );
        }
        self.acls = Arc::new(acls);
        Ok(0)
    }

    pub(super) fn delete_acls(&mut self, old: &BTreeSet<Acl>) -> Result<i64, Outcome> {
        Arc::make_mut(&mut self.acls).by_name.retain(|_, acls| {
            acls.retain(|acl| !old.contains(acl));
            !acls.is_empty()
        });
        Ok(0)
    }
}
