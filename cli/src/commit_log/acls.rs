//! `quorate kafka acls`, `create-acl` and `delete-acl`.

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use quorate_kafka::apis::{Acl, AclFilter, CreateAclsRequest, DeleteAclsRequest};
use quorate_kind_clients::commit_log::client::{Client, check};
use quorate_kind_clients::table::lines;

use super::show::row;
use crate::output::print;

const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;

/// The discriminants are the protocol's codes.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Resource {
    Topic = 2,
    Group,
    Cluster,
    TransactionalId,
}

/// The discriminants are the protocol's codes.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Operation {
    All = 2,
    Read,
    Write,
    Create,
    Delete,
    Alter,
    Describe,
    #[value(alias = "ClusterAction")]
    ClusterAction,
    #[value(alias = "DescribeConfigs")]
    DescribeConfigs,
    #[value(alias = "AlterConfigs")]
    AlterConfigs,
    #[value(alias = "IdempotentWrite")]
    IdempotentWrite,
}

#[derive(Debug, Args)]
pub(crate) struct AclArgs {
    /// NAME or User:NAME. `*` is every user.
    #[arg(value_parser = principal)]
    pub principal: String,
    #[command(flatten)]
    resources: ResourceArgs,
    /// The operations, separated by commas. Each applies to each resource.
    #[arg(long, required = true, value_delimiter = ',', ignore_case = true)]
    operation: Vec<Operation>,
    /// Treats the resources' names as prefixes.
    #[arg(long, conflicts_with = "cluster")]
    prefixed: bool,
    /// Denies the operations, which overrides any ACL that allows them.
    #[arg(long)]
    deny: bool,
    /// The client's IP address.
    #[arg(long, value_name = "IP", default_value = "*")]
    host: String,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
struct ResourceArgs {
    /// A topic, or `*` for all; repeatable.
    #[arg(long)]
    topic: Vec<String>,
    /// A consumer group, or `*` for all; repeatable.
    #[arg(long)]
    group: Vec<String>,
    /// A transactional ID, or `*` for all; repeatable.
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// The cluster.
    #[arg(long)]
    cluster: bool,
}

pub fn principal(text: &str) -> Result<String, &'static str> {
    match text {
        "" | "User:" => Err("the user's name is empty"),
        _ if text.contains(':') => Ok(text.into()),
        _ => Ok(format!("User:{text}")),
    }
}

impl AclArgs {
    fn acls(&self) -> Vec<Acl> {
        let cluster = Vec::from_iter(self.resources.cluster.then(|| "kafka-cluster".to_owned()));
        let mut acls = Vec::new();
        for (resource, names) in [
            (Resource::Topic, &self.resources.topic),
            (Resource::Group, &self.resources.group),
            (Resource::TransactionalId, &self.resources.transactional_id),
            (Resource::Cluster, &cluster),
        ] {
            for name in names {
                acls.extend(self.operation.iter().map(|operation| Acl {
                    resource_type: resource as i8,
                    name: name.clone(),
                    pattern: if self.prefixed { PREFIXED } else { LITERAL },
                    principal: self.principal.clone(),
                    host: self.host.clone(),
                    operation: *operation as i8,
                    permission: if self.deny { DENY } else { ALLOW },
                }));
            }
        }
        acls
    }
}

pub fn list(client: &mut Client, principal: Option<String>) -> Result<()> {
    print(&table(&describe(client, principal)?))
}

fn describe(client: &mut Client, principal: Option<String>) -> Result<Vec<Acl>> {
    let filter = AclFilter {
        principal,
        ..AclFilter::default()
    };
    client.administer(2, &filter, |response| {
        check("ACLs", response.error, response.message.as_deref())?;
        let mut acls = Vec::new();
        for resource in response.resources {
            acls.extend(resource.entries.iter().map(|entry| Acl {
                resource_type: resource.resource_type,
                name: resource.name.clone(),
                pattern: resource.pattern,
                principal: entry.principal.clone(),
                host: entry.host.clone(),
                operation: entry.operation,
                permission: entry.permission,
            }));
        }
        Ok(acls)
    })
}

pub fn create(client: &mut Client, args: &AclArgs) -> Result<()> {
    let request = CreateAclsRequest { acls: args.acls() };
    for Acl { name, .. } in &request.acls {
        ensure!(
            !name.ends_with('*') || (name == "*" && !args.prefixed),
            "`{name}` is not a wildcard; write `*` alone, or a prefix without `*` and --prefixed"
        );
    }
    client.administer(2, &request, |response| {
        for (acl, it) in request.acls.iter().zip(response.results) {
            check(
                &format!("ACL for {}", acl.name),
                it.error,
                it.message.as_deref(),
            )?;
        }
        Ok(())
    })?;
    print(&format!("Created:\n{}", table(&request.acls)))
}

/// Deletes exact matches only, so an omitted flag never widens the deletion.
pub fn delete(client: &mut Client, args: &AclArgs) -> Result<()> {
    let acls = args.acls();
    // A typo must not look like a revoked right.
    let existing = describe(client, Some(args.principal.clone()))?;
    let missing: Vec<_> = acls
        .iter()
        .filter(|it| !existing.contains(it))
        .cloned()
        .collect();
    ensure!(
        missing.is_empty(),
        "nothing was deleted, because these ACLs do not exist:\n{}",
        table(&missing).trim_end()
    );
    let filters = acls.iter().map(|acl| AclFilter {
        resource_type: acl.resource_type,
        name: Some(acl.name.clone()),
        pattern: acl.pattern,
        principal: Some(acl.principal.clone()),
        host: Some(acl.host.clone()),
        operation: acl.operation,
        permission: acl.permission,
    });
    let request = DeleteAclsRequest {
        filters: filters.collect(),
    };
    client.administer(2, &request, |response| {
        for result in response.results {
            check("ACLs", result.error, result.message.as_deref())?;
            for it in result.acls {
                check(
                    &format!("ACL for {}", it.name),
                    it.error,
                    it.message.as_deref(),
                )?;
            }
        }
        Ok(())
    })?;
    print(&format!("Deleted:\n{}", table(&acls)))
}

fn table(acls: &[Acl]) -> String {
    let mut rows = vec![row([
        "PRINCIPAL",
        "RESOURCE",
        "NAME",
        "PATTERN",
        "OPERATION",
        "PERMISSION",
        "HOST",
    ])];
    for acl in acls {
        rows.push(row([
            &acl.principal,
            &name_of(acl.resource_type, |it: Resource| it as i8),
            &acl.name,
            if acl.pattern == PREFIXED {
                "prefixed"
            } else {
                "literal"
            },
            &name_of(acl.operation, |it: Operation| it as i8),
            if acl.permission == DENY {
                "deny"
            } else {
                "allow"
            },
            &acl.host,
        ]));
    }
    rows[1..].sort();
    lines(&rows)
}

/// The name of a protocol code, or its number if only Apache Kafka has it.
fn name_of<T: ValueEnum + Copy>(code: i8, code_of: impl Fn(T) -> i8) -> String {
    let known = T::value_variants().iter().find(|it| code_of(**it) == code);
    known
        .and_then(T::to_possible_value)
        .map_or_else(|| code.to_string(), |it| it.get_name().to_owned())
}
