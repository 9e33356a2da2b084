//! The broker's handlers for Kafka's CreateAcls, DescribeAcls and DeleteAcls.

use std::collections::BTreeSet;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::outcome::{rejected, timed_out};
use crate::Millis;
use crate::broker::{Broker, Outcomes};
use crate::clients::RequestContext;
use crate::cluster::{Command, Outcome, acls};

/// Each filter is compared with every binding.
const MAX_FILTERS: usize = 1000;

/// The refusal of a broker on which ACLs would have no effect.
fn disabled(broker: &Broker) -> Option<Outcome> {
    broker.policy.is_none().then(|| {
        rejected(
            ErrorCode::SECURITY_DISABLED,
            Some("ACLs need spec.auth in the CommitLog".into()),
        )
    })
}

/// Handles CreateAcls.
pub fn create_acls(
    broker: &mut Broker,
    request: CreateAclsRequest,
    call: &RequestContext,
    now: Millis,
) -> Option<CreateAclsResponse> {
    let invalid = |acl| {
        acls::invalid_reason(acl)
            .map(|reason| rejected(ErrorCode::INVALID_REQUEST, Some(reason.into())))
    };
    // ACLs would outlast the anonymous access of an overlap.
    let is_anonymous =
        broker.users.allows_anonymous && broker.access_of(call).identity().user.is_none();
    let denied = || is_anonymous.then(|| rejected(ErrorCode::CLUSTER_AUTHORIZATION_FAILED, None));
    let refusals: Vec<_> = request
        .acls
        .iter()
        .map(|acl| disabled(broker).or_else(denied).or(invalid(acl)))
        .collect();
    let valid = request
        .acls
        .into_iter()
        .zip(&refusals)
        .filter_map(|(acl, refusal)| refusal.is_none().then_some(acl));
    let command = Some(valid.collect::<Vec<_>>())
        .filter(|valid| !valid.is_empty())
        .map(Command::CreateAcls);
    broker.forward::<CreateAclsRequest>(
        call,
        Vec::from_iter(command),
        now,
        |_, mut outcomes: Outcomes| {
            let outcome = outcomes.next().unwrap_or_else(timed_out);
            let results = refusals
                .into_iter()
                .map(|refusal| refusal.unwrap_or_else(|| outcome.clone()));
            CreateAclsResponse {
                throttle_ms: 0,
                results: results
                    .map(|Outcome { error, message, .. }| CreatedAcl { error, message })
                    .collect(),
            }
        },
    );
    None
}

/// Handles DescribeAcls.
pub fn describe_acls(broker: &Broker, filter: &AclFilter) -> DescribeAclsResponse {
    if let Some(Outcome { error, message, .. }) = disabled(broker) {
        return DescribeAclsResponse {
            error,
            message,
            ..Default::default()
        };
    }
    let found: Vec<_> = broker.cluster_metadata().acls.matching(filter).collect();
    let resources = found
        .chunk_by(|a, b| {
            (a.resource_type, &a.name, a.pattern) == (b.resource_type, &b.name, b.pattern)
        })
        .map(|acls| {
            let entries = acls.iter().map(|acl| AclEntry {
                principal: acl.principal.clone(),
                host: acl.host.clone(),
                operation: acl.operation,
                permission: acl.permission,
            });
            AclResource {
                resource_type: acls[0].resource_type,
                name: acls[0].name.clone(),
                pattern: acls[0].pattern,
                entries: entries.collect(),
            }
        });
    DescribeAclsResponse {
        resources: resources.collect(),
        ..Default::default()
    }
}

/// Handles DeleteAcls. A binding is reported under the first filter that matches it.
pub fn delete_acls(
    broker: &mut Broker,
    request: DeleteAclsRequest,
    call: &RequestContext,
    now: Millis,
) -> Option<DeleteAclsResponse> {
    let too_many = (request.filters.len() > MAX_FILTERS).then(|| {
        rejected(
            ErrorCode::INVALID_REQUEST,
            Some(format!("a request has at most {MAX_FILTERS} filters")),
        )
    });
    let count = request.filters.len();
    let failed = move |Outcome { error, message, .. }| DeleteAclsResponse {
        throttle_ms: 0,
        results: vec![
            DeletedAcls {
                error,
                message,
                acls: Vec::new()
            };
            count
        ],
    };
    if let Some(refusal) = disabled(broker).or(too_many) {
        return Some(failed(refusal));
    }
    let mut old = BTreeSet::new();
    let results = request.filters.iter().map(|filter| {
        let found = broker
            .cluster_metadata()
            .acls
            .matching(filter)
            .filter(|acl| old.insert(*acl));
        let acls = found.cloned().map(|acl| DeletedAcl {
            error: ErrorCode::NONE,
            message: None,
            resource_type: acl.resource_type,
            name: acl.name,
            pattern: acl.pattern,
            principal: acl.principal,
            host: acl.host,
            operation: acl.operation,
            permission: acl.permission,
        });
        DeletedAcls {
            acls: acls.collect(),
            ..Default::default()
        }
    });
    let results = results.collect();
    let command = Command::DeleteAcls(old.into_iter().cloned().collect());
    broker.forward::<DeleteAclsRequest>(
        call,
        vec![command],
        now,
        move |_, mut outcomes: Outcomes| match outcomes.next().unwrap_or_else(timed_out) {
            Outcome {
                error: ErrorCode::NONE,
                ..
            } => DeleteAclsResponse {
                throttle_ms: 0,
                results,
            },
            outcome => failed(outcome),
        },
    );
    None
}
