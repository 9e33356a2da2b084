//! `status.declarations`, from the bound clients and the brokers' reports.

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::commit_log::{ApplicationUser, DeclarationsStatus, DriftRepair};
use quorate_api::{CommitLog, CommitLogStatus, TopicAccess};
use serde::Deserialize;
use serde_json::{Value, json};

use super::file::{DeclarationsFile, spec_digest};
use crate::fake::merge_patch;
use crate::health::{Activity, Health, Readiness};
use crate::kind::commit_log::users;
use crate::{BoundClient, Decision, Event, Observed, ObservedMembers, Reason};

/// The field `declarations` of a broker's status.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Report {
    digest: String,
    pending_topics: Vec<String>,
    pending_users: Vec<String>,
    /// By topic.
    partitions_to_move: BTreeMap<String, u64>,
    error: Option<String>,
    last_repair: Option<DriftRepair>,
}

impl Report {
    /// Describes the work on topics that remains. Moves come first, because they take longest.
    fn pending_topic(&self) -> Option<String> {
        let moves = self.partitions_to_move.iter();
        let Some((name, _)) = moves.clone().next() else {
            let name = self.pending_topics.first()?;
            return Some(format!("applying the topic {name}"));
        };
        let others = match moves.clone().count() - 1 {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        let left: u64 = moves.map(|(_, count)| count).sum();
        Some(format!(
            "changing the replication factor of topic {name}{others}: {left} partitions are left"
        ))
    }
}

pub fn update(
    resource: &CommitLog,
    file: Option<&DeclarationsFile>,
    brokers: &ObservedMembers<'_>,
    observed: &Observed,
    decision: &mut Decision<CommitLogStatus>,
) {
    let requested = requested(&observed.clients);
    if file.is_none() && requested.is_empty() {
        return;
    }
    let status = decision.status.declarations.get_or_insert_default();
    let before = status.clone();
    let digest = spec_digest(&resource.spec);
    match reports(file, brokers) {
        Ok(reports) => acknowledge(&reports, digest.clone(), status),
        Err(cause) => status.pending = Some(cause),
    }
    let has_new_rights = !observed.are_clients_unknown && set_applications(requested, status);
    let declared = users::declared(&resource.spec);
    status.users.extend(declared.into_iter().map(|it| it.name));
    // The current file still grants the rights of an application that has just left.
    let applications = status.applications.iter().chain(&before.applications);
    status.users.extend(applications.map(|it| it.user.clone()));
    status.users.sort();
    status.users.dedup();
    status.revision += i64::from(has_new_rights || status.users != before.users);
    if let Some(repair) = &status.last_repair
        && status.last_repair != before.last_repair
    {
        decision.events.push(Event {
            warning: true,
            reason: Reason::DRIFT_REPAIRED,
            message: repair.message.clone(),
        });
    }
    if digest.is_some()
        && digest != status.observed_digest
        && decision.stage.is_some()
        && let Some(cause) = &status.pending
    {
        withhold_ready(cause, &mut decision.health);
    }
}

/// The rights that each generated user asks for.
fn requested(clients: &[BoundClient]) -> BTreeMap<String, TopicAccess> {
    let mut users = BTreeMap::<String, TopicAccess>::new();
    for client in clients {
        if let Some(access) = &client.used.access
            && let Some(user) = client.login().and_then(|it| it.generated_user())
        {
            let known = users.entry(user).or_default();
            *known = access.clone().union(known);
        }
    }
    users
}

/// Returns whether anything changed.
fn set_applications(
    requested: BTreeMap<String, TopicAccess>,
    status: &mut DeclarationsStatus,
) -> bool {
    let before = std::mem::take(&mut status.applications);
    for (user, access) in requested {
        let granted = before
            .iter()
            .any(|it| it.user == user && it.granted && it.access.includes(&access));
        status.applications.push(ApplicationUser {
            user,
            access,
            granted,
        });
    }
    status.applications != before
}

/// The reports of the brokers that respond, once all of them have loaded the file.
fn reports(
    file: Option<&DeclarationsFile>,
    brokers: &ObservedMembers<'_>,
) -> Result<Vec<Report>, String> {
    let mut reports = Vec::new();
    for broker in brokers.members.values() {
        let Some(status) = broker.kind_status::<Value>() else {
            continue;
        };
        let name = brokers.pod_name(broker.ordinal);
        let report = Report::deserialize(&status["declarations"]).unwrap_or_default();
        if file.is_none_or(|it| it.digest != report.digest) {
            return Err(format!(
                "waiting for {name} to load the declared topics and users"
            ));
        }
        reports.push(report);
    }
    if reports.is_empty() {
        return Err("waiting for a broker".into());
    }
    Ok(reports)
}

/// Records what the brokers have applied. Only pending users stay in `status.users`.
fn acknowledge(reports: &[Report], digest: Option<String>, status: &mut DeclarationsStatus) {
    let users: BTreeSet<_> = reports.iter().flat_map(|it| &it.pending_users).collect();
    status.users.retain(|it| users.contains(it));
    for application in &mut status.applications {
        application.granted |= !users.contains(&application.user);
    }
    let topic = reports.iter().find_map(Report::pending_topic);
    let user = users
        .first()
        .map(|name| format!("applying the user {name}"));
    let error = reports.iter().find_map(|it| it.error.clone());
    // A refused declaration shows as Degraded, because the brokers still serve.
    if error.is_some() || topic.is_none() && user.is_none() {
        status.observed_digest = digest;
    }
    status.pending = error.or(topic).or(user);
    let repairs = reports.iter().filter_map(|it| it.last_repair.clone());
    status.last_repair = repairs
        .chain(status.last_repair.take())
        .max_by_key(|it| it.time.0);
}

/// A sync wave or `kubectl wait` must not pass before the topics exist.
fn withhold_ready(cause: &str, health: &mut Health) {
    if health.is_ready() {
        let work = (Reason::WAITING, cause.to_owned());
        health.activity = Activity::Busy(work.clone());
        health.readiness = Readiness::NotReady(work);
    }
}

/// The status of a fake broker that has applied the file.
pub fn fake(body: &Value) -> Option<Value> {
    let file: Value = serde_json::from_str(body["content"].as_str()?).ok()?;
    let report = json!({ "digest": file["digest"], "pendingTopics": [], "pendingUsers": [], "partitionsToMove": {} });
    Some(merge_patch(&json!({ "declarations": report })))
}
