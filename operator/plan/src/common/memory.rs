//! Derives a pod's memory request from the known peak usage of its server, and a member's memory
//! budget from that request.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use quorate_api::{Resources, quantity};

use super::check::ValidationErrors;

const MEMORY: &str = "memory";
pub(crate) const MIB: u128 = 1 << 20;

/// Raises the memory request to `needed`, and rejects a lower limit, which would get a full member OOM-killed.
/// For the error message, `parts` explains the sum and `field` names the setting that lowers it.
pub(crate) fn with_memory(
    resources: &Resources,
    needed: u128,
    parts: &str,
    field: &str,
    errors: &mut ValidationErrors,
) -> Resources {
    let mut resources = resources.clone();
    let mebibytes = format!("{}Mi", needed / MIB);
    if amount(&resources.limits).is_some_and(|limit| limit < needed) {
        let message = format!(
            "must be at least {mebibytes} ({parts}), or a full member would be OOM-killed: raise it, or lower {field}"
        );
        errors.add("spec.resources.limits.memory", message);
    } else if amount(&resources.requests).is_none_or(|request| request < needed) {
        let requests = &mut resources.requests;
        requests.insert(MEMORY.to_owned(), Quantity(mebibytes));
    }
    resources
}

/// The bytes from which a member sizes its caches and buffers: its request, or else its limit.
pub(crate) fn memory_budget(resources: &Resources) -> Option<u128> {
    // A request of 0 reserves nothing, so it says nothing about the size.
    let request = amount(&resources.requests).filter(|bytes| *bytes > 0);
    request.or_else(|| amount(&resources.limits).filter(|bytes| *bytes > 0))
}

fn amount(amounts: &BTreeMap<String, Quantity>) -> Option<u128> {
    amounts.get(MEMORY).and_then(quantity::whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budget_is_the_request_or_else_the_limit() {
        for (yaml, mebibytes) in [
            (
                "{requests: {memory: 1Gi}, limits: {memory: 2Gi}}",
                Some(1024),
            ),
            ("{requests: {cpu: '1'}, limits: {memory: 2Gi}}", Some(2048)),
            (
                "{requests: {memory: '0'}, limits: {memory: 2Gi}}",
                Some(2048),
            ),
            ("{requests: {cpu: '1'}}", None),
        ] {
            let resources: Resources = serde_saphyr::from_str(yaml).unwrap();
            let expected = mebibytes.map(|it: u128| it * MIB);
            assert_eq!(memory_budget(&resources), expected, "{yaml}");
        }
    }
}
