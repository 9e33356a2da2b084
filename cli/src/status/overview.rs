//! `quorate status` without a name: one line for each resource, from its conditions.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::future::join_all;
use quorate_kind_clients::table::lines;
use quorate_local::{ResourceType, resource_types};
use quorate_operations::status::fields::{self, items, text};
use quorate_resource_client::{ClientError, Query, ResourceClient};
use serde::Serialize;
use serde_json::Value;

/// The first of these conditions that a resource has gives its status.
const STATUSES: [(&str, &str, &str); 5] = [
    ("Stalled", "True", "Stalled"),
    ("Degraded", "True", "Degraded"),
    ("Progressing", "True", "Progressing"),
    ("Ready", "True", "Ready"),
    ("Ready", "False", "NotReady"),
];

#[derive(Serialize)]
pub(super) struct Summary {
    kind: String,
    namespace: String,
    name: String,
    status: &'static str,
    reason: String,
    message: String,
}

impl Summary {
    fn of(resource: &Value) -> Self {
        let conditions = items(&resource["status"]["conditions"]);
        let generation = resource["metadata"]["generation"].as_i64();
        let found = STATUSES.into_iter().find_map(|(type_, holds, status)| {
            let mut current = conditions
                .iter()
                .filter(|it| it["observedGeneration"].as_i64() >= generation);
            let condition = current.find(|it| it["type"] == type_ && it["status"] == holds)?;
            Some((
                status,
                text(&condition["reason"]),
                text(&condition["message"]),
            ))
        });
        let (status, reason, message) = if resource["metadata"]["deletionTimestamp"].is_string() {
            ("Terminating", "", "")
        } else {
            found.unwrap_or((
                "Unknown",
                "",
                "the operator has not reported on the latest spec",
            ))
        };
        Self {
            kind: text(&resource["kind"]).into(),
            namespace: fields::namespace(resource).into(),
            name: fields::name(resource).into(),
            status,
            reason: reason.into(),
            message: message.into(),
        }
    }

    fn label(&self) -> String {
        format!("{}/{}", self.kind.to_lowercase(), self.name)
    }
}

/// The resources of one kind or of all. A kind that cannot be listed is a warning, unless none can.
pub(super) async fn read(
    client: &ResourceClient,
    only: Option<&ResourceType>,
    namespace: Option<&str>,
    timeout: Duration,
) -> Result<Vec<Summary>> {
    let kinds = resource_types()
        .iter()
        .filter(|it| it.custom.is_some() && only.is_none_or(|only| only.kind == it.kind));
    let queries: Vec<_> = kinds.map(|kind| Query::new(kind, namespace)).collect();
    let lists = join_all(queries.iter().map(|query| client.list(query)));
    let lists = tokio::time::timeout(timeout, lists)
        .await
        .context("the API server did not respond within --timeout")?;
    let is_any_listed = lists.iter().any(Result::is_ok);
    let mut summaries = Vec::new();
    for list in lists {
        match list {
            Ok(resources) => summaries.extend(resources.iter().map(Summary::of)),
            Err(error) if !is_any_listed || error.is_host_failure() => return Err(error.into()),
            // A kind without a CRD has no resources.
            Err(ClientError::NotInstalled(_)) => {}
            Err(error) => client.warn(&error.to_string()),
        }
    }
    Ok(summaries)
}

/// The kind of the only resource with this name.
pub(super) async fn kind_of(
    client: &ResourceClient,
    name: &str,
    timeout: Duration,
) -> Result<&'static ResourceType> {
    let namespace = client.namespace();
    let mut found = read(client, None, Some(namespace), timeout).await?;
    found.retain(|it| it.name == name);
    match (found.as_slice(), resource_types().nearest(name)) {
        ([only], _) => Ok(resource_types().named(&only.kind).expect("it was listed")),
        ([], Some(kind)) => bail!(
            "there is no resource or kind `{name}`; did you mean `{}`?",
            kind.singular
        ),
        ([], None) => bail!(
            "there is no resource `{name}` in namespace {namespace}; `{} status` lists them",
            crate::invocation::command()
        ),
        (several, _) => {
            let labels: Vec<_> = several.iter().map(Summary::label).collect();
            bail!(
                "several resources have that name; choose one of {}",
                labels.join(", ")
            )
        }
    }
}

pub(super) fn table(summaries: &[Summary], with_namespace: bool) -> String {
    let row = |cells: [&str; 5]| cells.map(str::to_owned)[usize::from(!with_namespace)..].to_vec();
    let mut rows = vec![row(["NAMESPACE", "NAME", "STATUS", "REASON", "MESSAGE"])];
    for it in summaries {
        let message = it.message.lines().next().unwrap_or_default();
        rows.push(row([
            &it.namespace,
            &it.label(),
            it.status,
            &it.reason,
            message,
        ]));
    }
    lines(&rows)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_problem_or_a_newer_spec_outranks_ready() {
        let status = |generation: i64, degraded: &str| {
            let conditions = [("Ready", "True"), ("Degraded", degraded)]
                .map(|(type_, status)| json!({ "type": type_, "status": status, "observedGeneration": 1 }));
            let metadata = json!({ "generation": generation });
            Summary::of(&json!({ "metadata": metadata, "status": { "conditions": conditions } }))
                .status
        };
        assert_eq!(status(1, "False"), "Ready");
        assert_eq!(status(1, "True"), "Degraded");
        assert_eq!(status(2, "False"), "Unknown");
    }
}
