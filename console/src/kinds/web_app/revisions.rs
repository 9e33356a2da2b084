//! The pod templates that the workload has kept: ReplicaSets on Kubernetes, and ControllerRevisions
//! under `quorate up`.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use anyhow::Result;
use maud::{Html, html};
use quorate_operations::status::fields::{items, name, text};
use quorate_plan::CONFIG_HASH;
use quorate_resource_client::{LabelSelector, Member, Query, main_container};
use serde_json::Value;

use crate::page::Page;
use crate::widgets::format::ago;
use crate::widgets::{Table, Tone, badge, card, empty, meter};

const NUMBER_ANNOTATIONS: [&str; 2] = [
    "deployment.kubernetes.io/revision",
    "rollout.argoproj.io/revision",
];

struct Revision<'a>(&'a Value);

impl Revision<'_> {
    fn number(&self) -> Option<u64> {
        let annotations = &self.0["metadata"]["annotations"];
        let annotated = NUMBER_ANNOTATIONS
            .iter()
            .find_map(|it| annotations[it].as_str());
        self.0["revision"]
            .as_u64()
            .or(annotated.and_then(|it| it.parse().ok()))
    }

    fn template(&self) -> &Value {
        &self.0.get("data").unwrap_or(self.0)["spec"]["template"]
    }

    fn has_pod(&self, pod: &Value) -> bool {
        let (own, metadata) = (name(self.0), &pod["metadata"]);
        metadata["labels"]["controller-revision-hash"] == own
            || items(&metadata["ownerReferences"])
                .iter()
                .any(|it| it["name"] == own)
    }

    /// The fields that differ. Their values are left out, because they may hold credentials.
    fn changes_from(&self, previous: &Self) -> Vec<String> {
        let (new, old) = (self.template(), previous.template());
        let mut changes = changed_fields(main_container(old), main_container(new));
        changes.extend(changed_fields(&old["spec"], &new["spec"]));
        changes.retain(|field| field != "containers");
        let hash = |template: &Value| template["metadata"]["annotations"][CONFIG_HASH].clone();
        if changes.is_empty() && hash(old) != hash(new) {
            changes.push("a Secret, a ConfigMap or a restart".into());
        }
        changes
    }
}

fn changed_fields(old: &Value, new: &Value) -> Vec<String> {
    let objects = [old, new].into_iter().filter_map(Value::as_object);
    let names: BTreeSet<_> = objects.flat_map(|object| object.keys()).collect();
    names
        .into_iter()
        .filter(|name| old[name] != new[name])
        .cloned()
        .collect()
}

async fn list(page: &Page, selector: &str, is_local: bool) -> Result<Vec<Value>> {
    let query = |plural| Query::custom("apps/v1", plural, Some(page.namespace()));
    if !is_local {
        return Ok(page
            .client()
            .list(&query("replicasets").labels(selector))
            .await?);
    }
    // The ControllerRevisions of `quorate up` have labels only in their templates.
    let selector: LabelSelector = selector.parse().map_err(anyhow::Error::msg)?;
    let mut objects = page.client().list(&query("controllerrevisions")).await?;
    objects.retain(|object| selector.matches(Revision(object).template()));
    Ok(objects)
}

pub(super) async fn render(page: &Page) -> Result<Html> {
    let Some(selector) = page.resource()["status"]["selector"].as_str() else {
        return Ok(card(
            "Revisions",
            empty("The operator has created no revision yet."),
        ));
    };
    let is_local = page.client().kube().is_none();
    let (objects, pods) = (list(page, selector, is_local).await?, page.pods().await?);
    let mut revisions: Vec<_> = objects.iter().map(Revision).collect();
    revisions.sort_by_key(|revision| Reverse(revision.number()));
    let table = Table::new("Revisions")
        .column("Revision")
        .column("State")
        .column("Ready pods")
        .column(if is_local { "Program" } else { "Image" })
        .column("Changed")
        .column("Created")
        .if_empty("The operator has created no revision yet.");
    let indexes = Vec::from_iter(0..revisions.len());
    let table = table.paged(&page.params, "page", &indexes, |index| {
        let revision = &revisions[*index];
        let own: Vec<_> = pods.iter().filter(|pod| revision.has_pod(pod)).collect();
        let ready = own.iter().filter(|pod| Member::of(pod).is_ready).count();
        let (tone, state) = match (*index == 0, own.len()) {
            (true, all) if ready == all && all == pods.len() => (Tone::Good, "Current"),
            (true, _) => (Tone::Warn, "Rolling out"),
            (false, 0) => (Tone::Neutral, "Replaced"),
            (false, _) => (Tone::Info, "Still running"),
        };
        let container = main_container(revision.template());
        let program = if is_local { &container["command"][0] } else { &container["image"] };
        html! {
            td { @if let Some(number) = revision.number() { (number) } }
            td { (badge(tone, state)) }
            td { (meter(ready as f64 / own.len() as f64, tone, format!("{ready} of {}", own.len()))) }
            td.mono { (text(program)) }
            td { @if let Some(previous) = revisions.get(index + 1) { (revision.changes_from(previous).join(", ")) } }
            td.nowrap { @if let Ok(time) = text(&revision.0["metadata"]["creationTimestamp"]).parse() { (ago(time)) } }
        }
    })?;
    Ok(card("Revisions", table))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_replica_set_is_a_revision_that_names_its_changes() {
        let replica_set = |number: &str, image: &str| {
            json!({
                "metadata": { "name": image, "annotations": { NUMBER_ANNOTATIONS[1]: number } },
                "spec": { "template": { "spec": { "containers": [{ "name": "app", "image": image }] } } },
            })
        };
        let (old, new) = (replica_set("1", "a"), replica_set("2", "b"));
        let (old, new) = (Revision(&old), Revision(&new));
        assert_eq!(
            (new.number(), new.changes_from(&old)),
            (Some(2), vec!["image".into()])
        );
        let pod = json!({ "metadata": { "ownerReferences": [{ "name": "b" }] } });
        assert!(new.has_pod(&pod) && !old.has_pod(&pod));
    }
}
