//! The status fields that the operator copies from the observed state of any resource: endpoints, replica counts, version and
//! members.

use k8s_openapi::api::core::v1::Pod;
use quorate_api::{Endpoints, MemberRecovery, MemberSummary, Status};

use super::observed_members::{Member, ObservedMembers, is_ready};
use crate::pod::named_port;

/// Keeps the status of a resource with many members small.
const MAX_RECOVERY_ENTRIES: usize = 32;

/// Writes endpoints, replica counts, version and recovery progress. The first pool is the one that scales. `scheme` is the clients' URL scheme.
pub fn report_status(pools: &[&ObservedMembers<'_>], scheme: &str, status: &mut Status) {
    let statuses = || pools.iter().flat_map(|pool| pool.statuses());
    status.endpoints = Endpoints {
        client: endpoint_urls(pools, scheme, "client"),
        ..Endpoints::default()
    };
    if let Some(first) = pools.first() {
        // `kubectl get` shows both, so they come from one observation.
        status.replicas = first.count_pods(|_| true);
        status.ready_replicas = first.count_pods(is_ready);
    }
    status.current_version = statuses()
        .map(|document| document.version.clone())
        .min_by_key(|version| version_numbers(version));
    status.insecure = statuses().any(|document| document.insecure);
    let recovery = statuses().flat_map(|document| {
        document.recovery.iter().map(|work| MemberRecovery {
            pod: document.name.clone(),
            activity: work.activity.clone(),
            amount_done: work.amount(),
        })
    });
    status.recovery = recovery.take(MAX_RECOVERY_ENTRIES).collect();
}

/// Writes the remaining error budget in whole percents, to avoid constant status writes.
pub fn report_budget(budget: Option<crate::ErrorBudget>, status: &mut Status) {
    let left = budget.and_then(|budget| budget.remaining_percent());
    status.error_budget_remaining = left.map(|left| format!("{left:.0}%"));
}

/// One status entry per member that has a pod. `entry` adds the kind's own fields to the common ones.
pub fn member_entries<T>(
    pools: &[&ObservedMembers<'_>],
    entry: impl Fn(MemberSummary, &Member<'_>) -> T,
) -> Vec<T> {
    let mut entries = Vec::new();
    for pool in pools {
        for member in pool.members.values().filter(|member| member.pod.is_some()) {
            let common = MemberSummary {
                name: pool.pod_name(member.ordinal),
                version: member.status.map(|status| status.version.clone()),
                ready: member.status.is_some_and(|status| status.ready),
            };
            entries.push(entry(common, member));
        }
    }
    entries
}

/// Converts a counter for a status field. CRD schemas have no unsigned integers.
pub fn saturating(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// The URL of a named port at each pod's IP address.
pub fn endpoint_urls(pools: &[&ObservedMembers<'_>], scheme: &str, port: &str) -> Vec<String> {
    let members = pools.iter().flat_map(|pool| pool.members.values());
    members
        .filter_map(|member| url(member.pod?, scheme, port))
        .collect()
}

fn url(pod: &Pod, scheme: &str, port: &str) -> Option<String> {
    let address = pod
        .status
        .as_ref()?
        .pod_ip
        .as_deref()
        .filter(|_| pod.metadata.deletion_timestamp.is_none())?;
    let port = named_port(pod, port)?;
    let host = if address.contains(':') {
        format!("[{address}]")
    } else {
        address.to_owned()
    };
    Some(format!("{scheme}://{host}:{port}"))
}

/// The numbers in a version, to compare by.
pub(crate) fn version_numbers(version: &str) -> Vec<u64> {
    version
        .split(|c: char| !c.is_ascii_digit())
        .filter_map(|digits| digits.parse().ok())
        .collect()
}
