//! Keeps a generated NetworkPolicy from opening pods that another policy isolates.
//!
//! A generated policy isolates its pods itself, so it has rules without sources for the ports that
//! it means to leave alone. Policies add up, and those rules would override a default-deny.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyIngressRule};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::ResourceExt;
use kube::core::{Selector, SelectorExt};
use serde_json::json;

use crate::pool::build::network::default_monitoring;
use crate::{Object, Objects, Observed, Prepared};

/// Annotation of a generated policy: whether its open rules were closed. The policies of releases
/// before 0.7.0 lack it.
const ISOLATED: &str = "quorate.dev/isolated";

/// The pods that a policy isolates for ingress, unless the operator has generated it.
pub fn isolating_selector(policy: &NetworkPolicy) -> Option<LabelSelector> {
    let manager = policy.labels().get("app.kubernetes.io/managed-by");
    let spec = policy.spec.clone().unwrap_or_default();
    let types = spec.policy_types.unwrap_or_default();
    let is_ingress = types.is_empty() || types.iter().any(|it| it == "Ingress");
    (is_ingress && manager.is_none_or(|it| it != "quorate"))
        .then(|| spec.pod_selector.unwrap_or_default())
}

/// Calls `close` with the name and the rules of each policy that must not stay open.
pub(crate) fn apply(
    objects: Objects<Prepared>,
    observed: &Observed,
    close: impl Fn(&str, &mut Vec<NetworkPolicyIngressRule>),
) -> Objects<Prepared> {
    let decisions = Vec::from_iter(objects.iter().map(|object| match object {
        Object::NetworkPolicy(policy) if is_open(policy) => is_isolated(policy, &objects, observed),
        _ => None,
    }));
    let objects = objects.into_iter().zip(decisions);
    let objects = objects.map(|(mut object, decision)| {
        if let (Object::NetworkPolicy(policy), Some(is_isolated)) = (&mut object, decision) {
            let annotations = policy.annotations_mut();
            annotations.insert(ISOLATED.into(), is_isolated.to_string());
            let name = policy.name_any();
            if is_isolated && let Some(spec) = &mut policy.spec {
                close(&name, spec.ingress.get_or_insert_default());
                spec.ingress.take_if(|rules| rules.is_empty());
            }
        }
        object
    });
    Objects::prepared(objects.collect())
}

fn is_open(policy: &NetworkPolicy) -> bool {
    let mut rules = policy
        .spec
        .iter()
        .flat_map(|it| it.ingress.iter().flatten());
    rules.any(|rule| rule.from.as_ref().is_none_or(Vec::is_empty) || *rule == default_monitoring())
}

/// `None` if the policy of an earlier release must stay as it is, because its clients may have no
/// other rule.
fn is_isolated(
    policy: &NetworkPolicy,
    objects: &Objects<Prepared>,
    observed: &Observed,
) -> Option<bool> {
    let live = observed.objects.iter().find_map(|object| match object {
        Object::NetworkPolicy(live) if live.metadata.name == policy.metadata.name => Some(live),
        _ => None,
    });
    let recorded = live.and_then(|live| live.annotations().get(ISOLATED));
    let found = observed.isolating_selectors.as_deref();
    let found = found.map(|selectors| selects(selectors, policy, objects));
    if recorded.is_none() && live.is_some_and(is_open) && found != Some(false) {
        return None;
    }
    Some(found.unwrap_or_else(|| recorded.is_some_and(|it| it == "true")))
}

/// Whether one of the selectors matches the pods of a policy, whose workload has its name.
fn selects(
    selectors: &[LabelSelector],
    policy: &NetworkPolicy,
    objects: &Objects<Prepared>,
) -> bool {
    if selectors.is_empty() {
        return false;
    }
    let own = policy.spec.as_ref().and_then(|it| it.pod_selector.as_ref());
    let mut labels = own
        .and_then(|it| it.match_labels.clone())
        .unwrap_or_default();
    let workloads = objects.iter().filter(|it| {
        ["StatefulSet", "Deployment", "Rollout"].contains(&it.kind())
            && it.metadata().name == policy.metadata.name
    });
    for workload in workloads {
        let template = json!(workload)["spec"]["template"]["metadata"]["labels"].take();
        labels.extend(
            serde_json::from_value::<BTreeMap<String, String>>(template)
                .into_iter()
                .flatten(),
        );
    }
    // A selector that this operator cannot read counts as a match, which keeps the pods closed.
    selectors.iter().any(|selector| {
        Selector::try_from(selector.clone())
            .ok()
            .is_none_or(|it| it.matches(&labels))
    })
}
