//! The rows of the tables in which the CLI lists resources and their members (pods) under `quorate up`.

use std::collections::BTreeMap;

use quorate_wire::{MemberState, MemberStatus, SummaryPair};
use serde_json::Value;

use crate::node::Node;
use crate::store::ObjectKey;

/// One member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberRow {
    /// The resource that it belongs to, as `SINGULAR/NAME`.
    pub resource: String,
    /// The namespace of both.
    pub namespace: String,
    pub pod: String,
    /// What its process does, such as `Running` or `CrashLoopBackOff`.
    pub state: String,
    /// Whether it serves.
    pub ready: bool,
    /// Its kind-specific summary, or the reason why it does not participate.
    pub summary: Vec<SummaryPair>,
    /// How often its process was started again.
    pub restarts: i64,
    /// Where clients reach it: its address, with the port where its pod names one.
    pub address: String,
    /// Its process.
    pub pid: String,
    /// The version of its binary.
    pub version: String,
}

/// Every member of every resource, by resource and name.
#[must_use]
pub fn member_rows(node: &Node) -> Vec<MemberRow> {
    let mut rows = Vec::new();
    let resources = node.select_resources(|resource_type, object| {
        let text = |field: &str| object["metadata"][field].as_str().map(str::to_owned);
        let label = format!("{}/{}", resource_type.singular, text("name")?);
        Some((label, text("uid")?))
    });
    // This runs twice a second, so it reads each object once and copies none.
    let mut sets: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (owner, uid) in node.store.select("statefulsets", None, |set| {
        Some((
            controller(set)?,
            set["metadata"]["uid"].as_str()?.to_owned(),
        ))
    }) {
        sets.entry(owner).or_default().push(uid);
    }
    let mut pods: BTreeMap<String, Vec<MemberRow>> = BTreeMap::new();
    for (owner, row) in node.store.select("pods", None, |pod| {
        let status = status_of(node, pod["metadata"]["namespace"].as_str()?, pod);
        Some((controller(pod)?, row(pod, status.as_ref())))
    }) {
        pods.entry(owner).or_default().push(row);
    }
    for (label, uid) in &resources {
        for set in sets.get(uid).into_iter().flatten() {
            for row in pods.remove(set).into_iter().flatten() {
                rows.push(MemberRow {
                    resource: label.clone(),
                    ..row
                });
            }
        }
    }
    rows
}

/// The uid of the object's controlling owner.
fn controller(object: &Value) -> Option<String> {
    let mut owners = object["metadata"]["ownerReferences"].as_array()?.iter();
    let owner = owners.find(|owner| owner["controller"] == true)?;
    Some(owner["uid"].as_str()?.to_owned())
}

fn status_of(node: &Node, namespace: &str, pod: &Value) -> Option<MemberStatus> {
    let response = node.members.latest_status(&ObjectKey::new(
        "pods",
        namespace,
        pod["metadata"]["name"].as_str()?,
    ))?;
    (pod["metadata"]["uid"] == response.pod_uid.as_str())
        .then_some(response)?
        .status
        .ok()
}

/// The row of a pod, without its resource.
fn row(pod: &Value, status: Option<&MemberStatus>) -> MemberRow {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let container = &pod["status"]["containerStatuses"][0];
    MemberRow {
        resource: String::new(),
        namespace: text(&pod["metadata"]["namespace"]),
        pod: text(&pod["metadata"]["name"]),
        state: state(pod).to_owned(),
        ready: container["ready"] == true,
        summary: summary(status),
        restarts: container["restartCount"].as_i64().unwrap_or(0),
        address: address(pod),
        pid: text(&pod["metadata"]["annotations"][crate::pod_status::PID_ANNOTATION]),
        version: status
            .map(|status| status.version.clone())
            .unwrap_or_default(),
    }
}

fn address(pod: &Value) -> String {
    let address = pod["status"]["podIP"].as_str().unwrap_or_default();
    let ports = pod["spec"]["containers"][0]["ports"].as_array();
    let mut ports = ports.into_iter().flatten();
    match ports
        .find(|port| port["name"] == "client" || port["name"] == crate::application::PORT_NAME)
    {
        Some(port) if !address.is_empty() => format!("{address}:{}", port["containerPort"]),
        _ => address.to_owned(),
    }
}

/// A resource and its readiness.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceRow {
    /// `SINGULAR/NAME`.
    pub resource: String,
    pub namespace: String,
    pub ready: bool,
    /// The reason of the `Ready` condition.
    pub reason: String,
    /// The message of the `Ready` condition.
    pub message: String,
}

/// Every resource, with its condition `Ready`.
#[must_use]
pub fn resource_rows(node: &Node) -> Vec<ResourceRow> {
    node.select_resources(|resource_type, it| Some(resource_row(&resource_type.singular, it)))
}

/// The row of one resource.
pub fn resource_row(singular: &str, resource: &Value) -> ResourceRow {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let conditions = resource["status"]["conditions"].as_array();
    let ready = conditions
        .into_iter()
        .flatten()
        .find(|condition| condition["type"] == "Ready")
        .unwrap_or(&Value::Null);
    ResourceRow {
        resource: format!("{singular}/{}", text(&resource["metadata"]["name"])),
        namespace: text(&resource["metadata"]["namespace"]),
        ready: ready["status"] == "True",
        reason: text(&ready["reason"]),
        message: text(&ready["message"]),
    }
}

fn state(pod: &Value) -> &str {
    match pod["metadata"]["deletionTimestamp"].is_null() {
        true => pod["status"]["reason"].as_str().unwrap_or("Pending"),
        false => "Terminating",
    }
}

fn summary(status: Option<&MemberStatus>) -> Vec<SummaryPair> {
    match status {
        None => Vec::new(),
        Some(status) if !is_participating(status) => {
            vec![SummaryPair::steady("role", format!("{:?}", status.state))]
        }
        Some(status) => status.summary.clone(),
    }
}

/// A member that is not meant to vote participates without being a voter.
fn is_participating(status: &MemberStatus) -> bool {
    match status.state {
        MemberState::Running => true,
        MemberState::Empty => !status.summary.is_empty(),
        MemberState::Damaged | MemberState::Removed => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_plan::testing::healthy_member;
    use serde_json::json;

    #[test]
    fn a_member_shows_its_summary_or_why_it_does_not_participate() {
        let status = |state| MemberStatus {
            state,
            summary: vec![SummaryPair::steady("shards", 7)],
            ..healthy_member()
        };
        let pod = json!({ "metadata": { "name": "a-1" }, "status": { "reason": "Running", "containerStatuses": [{ "restartCount": 2, "ready": true }] } });
        let shown = |status: Option<&MemberStatus>| row(&pod, status).summary;
        for state in [MemberState::Running, MemberState::Empty] {
            let serving = shown(Some(&status(state)));
            assert_eq!(serving, [SummaryPair::steady("shards", 7)]);
        }
        let damaged = shown(Some(&status(MemberState::Damaged)));
        assert_eq!(damaged, [SummaryPair::steady("role", "Damaged")]);
        assert_eq!(shown(None), []);
        assert_eq!(row(&pod, None).restarts, 2);
    }

    #[test]
    fn an_address_has_the_port_for_clients() {
        let pod = |address: &str| json!({ "status": { "podIP": address }, "spec": { "containers": [{ "ports": [{ "name": "peer", "containerPort": 1 }, { "name": "client", "containerPort": 7070 }] }] } });
        assert_eq!(address(&pod("127.0.0.2")), "127.0.0.2:7070");
        assert_eq!(address(&pod("")), "");
        assert_eq!(
            address(&json!({ "status": { "podIP": "127.0.0.2" } })),
            "127.0.0.2"
        );
    }

    #[test]
    fn a_resource_is_shown_with_the_reason_of_its_readiness() {
        let ready =
            json!({ "type": "Ready", "status": "False", "reason": "NoLeader", "message": "m" });
        let object = json!({ "metadata": { "name": "a", "namespace": "n" }, "status": { "conditions": [{ "type": "Degraded" }, ready] } });
        let shown = resource_row("k", &object);
        assert_eq!(
            (shown.resource.as_str(), shown.ready, shown.reason.as_str()),
            ("k/a", false, "NoLeader")
        );
        assert!(!resource_row("k", &json!({})).ready);
    }
}
