//! Builds the brokers' declarations file from the spec and from the applications in the status.

use std::collections::BTreeMap;

use quorate_api::commit_log::AclOperation::{Create, DescribeConfigs, Read, Write};
use quorate_api::commit_log::{AclResource, AclRule, DeclaredUser};
use quorate_api::{CommitLog, CommitLogSpec, TopicAccess};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::common::owner::spec_version;
use crate::digest::short;
use crate::kind::commit_log::users;
use crate::pool::build::network::pods;
use crate::{BoundClient, Pool};

pub const NAME: &str = "declarations.json";

#[derive(Clone, Debug, PartialEq)]
pub struct DeclarationsFile {
    /// Identifies the content apart from its version, which any edit of the spec raises.
    pub digest: String,
    content: String,
    /// The generated users.
    applications: Vec<String>,
}

impl DeclarationsFile {
    /// `None` if nothing was ever declared. An empty file stays, to supersede stale copies.
    pub fn of(resource: &CommitLog) -> Option<Self> {
        let spec = &resource.spec;
        let status = resource.status.as_ref();
        let recorded = status.and_then(|it| it.declarations.clone());
        let recorded = recorded.or_else(|| spec_digest(spec).map(|_| Default::default()))?;
        let declared = users::declared(spec);
        let mut users: BTreeMap<_, _> = declared.iter().map(|it| (&it.name, it.clone())).collect();
        // A removed user is declared without rights.
        for name in &recorded.users {
            let user = users.entry(name).or_insert_with(|| DeclaredUser {
                name: name.clone(),
                ..DeclaredUser::default()
            });
            for application in recorded.applications.iter().filter(|it| it.user == *name) {
                user.acls.extend(acls(&application.access));
            }
        }
        let applications: Vec<_> = recorded
            .applications
            .iter()
            .map(|it| it.user.clone())
            .collect();
        let mut content = json!({
            "topics": spec.declared_topics,
            "deletedTopics": spec.deleted_topics,
            "users": Vec::from_iter(users.values()),
            "generatedUsers": applications,
        });
        let digest = digest(&content);
        let version = spec_version(&resource.metadata, status.map(|it| &it.common));
        content["digest"] = json!(digest);
        content["version"] = json!(version.saturating_add_signed(recorded.revision));
        Some(Self {
            digest,
            content: content.to_string(),
            applications,
        })
    }

    /// Also admits the StreamProcessors. A WebApp has NetworkPolicies of its own.
    pub fn add_to(&self, pool: &mut Pool) {
        pool.optional_files
            .push((NAME.into(), self.content.clone()));
        for (singular, name) in self.applications.iter().filter_map(|it| it.split_once('/')) {
            let kind = BoundClient::kinds().find(|it| it.names().singular == singular);
            let Some(kind) = kind.filter(|it| it.has_members()) else {
                continue;
            };
            pool.own_clients.push(pods(BTreeMap::from([
                (
                    "app.kubernetes.io/name".into(),
                    kind.kind_names().app.into(),
                ),
                ("app.kubernetes.io/instance".into(), name.into()),
            ])));
        }
    }
}

/// A digest of what the spec itself declares, if anything.
pub fn spec_digest(spec: &CommitLogSpec) -> Option<String> {
    let declared = json!([
        spec.declared_topics,
        spec.deleted_topics,
        users::declared(spec)
    ]);
    (declared != json!([[], [], []])).then(|| digest(&declared))
}

fn digest(value: &Value) -> String {
    short(Sha256::new_with_prefix(value.to_string()))
}

/// The rights of `kafka-acls.sh --consumer` and `--producer`. Read and Write imply Describe.
/// DescribeConfigs is added because Quix Streams exits if it cannot read its topics' configs.
fn acls(access: &TopicAccess) -> Vec<AclRule> {
    let mut rules = Vec::new();
    for (resource, names, operations) in [
        (
            AclResource::Topic,
            &access.read,
            vec![Read, DescribeConfigs],
        ),
        (
            AclResource::Topic,
            &access.write,
            vec![Write, Create, DescribeConfigs],
        ),
        (AclResource::Group, &access.groups, vec![Read]),
        (
            AclResource::TransactionalId,
            &access.transactional_ids,
            vec![Write],
        ),
    ] {
        rules.extend(names.iter().map(|name| AclRule {
            resource,
            name: Some(name.clone()),
            operations: operations.clone(),
            deny: false,
            host: None,
        }));
    }
    rules
}
