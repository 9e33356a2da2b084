//! The actions that are a patch of the resource: scale, restart, rollout commands and backups.

use anyhow::{Context, Result, bail};
use maud::{Html, html};
use quorate_dry_run::{ActionKind, DryRunResult};
use quorate_kind_clients::redactor::Redactor;
use quorate_local::{BACKUP, Difference, ROLLOUT, RolloutVerb, merge_patch};
use quorate_operations::plan::{action_line, final_line, predict};
use quorate_operations::status::fields::{items, text};
use quorate_operations::{backup, rollout};
use quorate_resource_client::{Member, restart_patch};
use serde_json::{Value, json};

use super::{ROLLOUT_VERBS, basis, has_volume};
use crate::forms::{cancel_button, confirmation, ensure_basis};
use crate::health::Health;
use crate::page::Page;
use crate::params::Params;
use crate::widgets::format::counted;
use crate::widgets::{Tone, error_box, hidden_field, message, notice, text_block};

/// How often a patch is repeated because the operator wrote the status in between.
const MAX_ATTEMPTS: usize = 10;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Scale,
    Restart,
    Rollout(RolloutVerb),
    Backup,
}

impl Change {
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "scale" => Some(Self::Scale),
            "restart" => Some(Self::Restart),
            "backup" => Some(Self::Backup),
            _ => ROLLOUT_VERBS
                .iter()
                .find(|(verb, _)| verb.name() == name)
                .map(|(verb, _)| Self::Rollout(*verb)),
        }
    }

    fn verb(self) -> &'static str {
        match self {
            Self::Scale => "Scale",
            Self::Restart => "Restart",
            Self::Backup => "Back up",
            Self::Rollout(verb) => {
                let listed = ROLLOUT_VERBS.iter().find(|(listed, _)| *listed == verb);
                listed.expect("only listed verbs are parsed").1
            }
        }
    }

    pub fn title(self, page: &Page) -> String {
        let name = page.name();
        match self {
            Self::Rollout(_) => format!("{} the rollout of {name}", self.verb()),
            _ => format!("{} {} {name}", self.verb(), page.resource_type.kind),
        }
    }

    /// The JSON merge patch of the resource.
    fn patch(self, page: &Page, params: &Params) -> Result<Value> {
        let resource = page.resource();
        let annotation =
            |name: &str, value: String| json!({ "metadata": { "annotations": { name: value } } });
        // A new size is kept until the resource is resumed, as with `quorate scale`.
        if self != Self::Scale {
            rollout::ensure_unpaused(resource)?;
        }
        Ok(match self {
            Self::Scale => {
                let size: u32 = params.number("size")?.context("enter the new size")?;
                size_path(page)?
                    .iter()
                    .rfold(json!(size), |inner, field| json!({ field: inner }))
            }
            Self::Restart => json!({ "spec": restart_patch() }),
            Self::Rollout(verb) => annotation(ROLLOUT, rollout::command(resource, verb)?),
            Self::Backup => {
                backup::ensure_configured(resource)?;
                annotation(BACKUP, backup::request("create"))
            }
        })
    }

    pub async fn plan(self, page: &Page) -> Result<Html> {
        if self != Self::Scale {
            return self.steps_and_confirmation(page).await;
        }
        let plan = match page.params.get("size") {
            Some(_) => self.steps_and_confirmation(page).await,
            None => Ok(html! { div.buttons { (cancel_button()) } }),
        };
        // The field stays beside an error, so that the size can be corrected.
        let plan = match plan {
            Ok(plan) => plan,
            Err(error) => {
                let text = page.redactor().await.text(&format!("{error:#}"));
                html! { (error_box(&anyhow::anyhow!(text))) div.buttons { (cancel_button()) } }
            }
        };
        Ok(html! { (size_form(page)?) div data-outdated-by-input { (plan) } })
    }

    async fn steps_and_confirmation(self, page: &Page) -> Result<Html> {
        let resource = page.resource();
        let patch = self.patch(page, &page.params)?;
        let (steps, is_harmful) = if self == Self::Backup {
            (backup_steps(resource), false)
        } else {
            dry_run(page, &patch).await?
        };
        let label = match page.params.get("size").filter(|_| self == Self::Scale) {
            Some(size) => format!("Scale {} to {size}", page.name()),
            None => self.title(page),
        };
        Ok(html! { (steps) (confirmation(page, &basis(resource), html! {}, &label, is_harmful)) })
    }

    /// Returns a sentence that confirms it.
    pub async fn apply(self, page: &Page, form: &Params) -> Result<String> {
        let (client, mut current) = (page.client(), page.resource().clone());
        ensure_basis(form, &basis(&current))?;
        let patch = self.patch(page, form)?;
        for _ in 0..MAX_ATTEMPTS {
            match client
                .patch_unchanged(page.resource_type, &current, patch.clone())
                .await
            {
                Ok(_) => return Ok(format!("Requested: {}.", self.title(page))),
                Err(error) if error.is_conflict() => {}
                Err(error) => return Err(error.into()),
            }
            current = client
                .get(page.resource_type, None, Some(page.name()))
                .await?;
            ensure_basis(form, &basis(&current))?;
        }
        bail!("the resource is written too often to change it safely; try again")
    }
}

fn size_path(page: &Page) -> Result<Vec<String>> {
    let path = page.resource_type.replicas_path();
    path.with_context(|| format!("a {} cannot be scaled", page.resource_type.kind))
}

fn current_size(page: &Page, resource: &Value) -> Result<Option<u64>> {
    let path = size_path(page)?;
    let size = path.iter().fold(resource, |inner, field| &inner[field]);
    Ok(size.as_u64())
}

fn size_form(page: &Page) -> Result<Html> {
    let path = size_path(page)?;
    let current = current_size(page, page.resource())?.map(|size| size.to_string());
    let wanted = page.params.get("size");
    Ok(html! {
        form.toolbar action=(page.tab_link("action", &[])) data-dialog {
            (hidden_field("do", "scale"))
            label {
                (path.join(".")) @if let Some(current) = &current { " (now " (current) ")" }
                input type="number" name="size" min="0" required autofocus[wanted.is_none()] value=[wanted.or(current.as_deref())];
            }
            button { "Show the plan" }
        }
    })
}

/// What `quorate plan` predicts for the patched resource, and whether that deserves a warning.
async fn dry_run(page: &Page, patch: &Value) -> Result<(Html, bool)> {
    let resource = page.resource();
    let mut changed = resource.clone();
    merge_patch(&mut changed, patch);
    let result = predict(page.client(), &manifest(&changed)).await?;
    let difference = Difference::between(page.resource_type, resource, &changed);
    page.client().warn_if_managed(resource, &difference);
    let has_members = page
        .resource_type
        .custom
        .is_some_and(|kind| kind.has_members());
    let mut warnings = difference.warnings;
    if has_members
        && result
            .actions
            .iter()
            .any(|it| it.kind == ActionKind::Restart)
    {
        warnings.extend(restart_warnings(page.pods().await?));
    }
    let size = |resource| current_size(page, resource).ok().flatten();
    let pod_step = (!has_members).then(|| pod_step(patch, size(resource), size(&changed)));
    if !has_members && size(&changed) == Some(0) {
        warnings.push("No pod remains, so the application stops serving.".to_owned());
    }
    let redactor = page.redactor().await;
    // The dry run does not see every cause, such as a missing Secret.
    let health = Health::of(resource);
    let is_degraded = health.tone <= Tone::Warn;
    if is_degraded {
        let cause = redactor.text(&health.message);
        warnings.push(format!("This problem may remain after the change: {cause}"));
    }
    let is_harmful = !result.final_state.is_ready || !warnings.is_empty();
    let plan = html! {
        @for warning in &warnings { (notice(Tone::Warn, warning)) }
        (steps(&result, pod_step.as_deref(), is_degraded, &redactor))
    };
    Ok((plan, is_harmful))
}

/// What a scaling or a restart does to an application's pods. The dry run has no steps for them,
/// because other controllers run them.
fn pod_step(patch: &Value, before: Option<u64>, after: Option<u64>) -> String {
    let is_restart = restart_patch()
        .as_object()
        .is_some_and(|fields| fields.keys().all(|it| patch["spec"].get(it).is_some()));
    match (before, after) {
        _ if is_restart => "A rollout replaces every pod.".to_owned(),
        (_, Some(after)) if before != Some(after) => {
            format!("The application gets {}.", counted(after, "pod"))
        }
        _ if patch.get("spec").is_some() => "The number of pods stays.".to_owned(),
        _ => "The rollout's controller carries out the command.".to_owned(),
    }
}

/// What a restart costs members that no other member can stand in for.
fn restart_warnings(pods: &[Value]) -> Vec<String> {
    let has_peers = |pod| {
        Member::of(pod)
            .port("peer")
            .or(Member::of(pod).port("bus"))
            .is_some()
    };
    let mut warnings = Vec::new();
    if pods.len() == 1 {
        warnings.push("Its only member serves no requests while it restarts.".to_owned());
    }
    if !pods.iter().any(|pod| has_volume(pod) || has_peers(pod)) {
        warnings.push(
            "A restarted member loses all its data, because it has no volume and no replica."
                .to_owned(),
        );
    }
    warnings
}

/// The fields of a resource that a user writes.
fn manifest(resource: &Value) -> Value {
    let mut manifest = json!({ "apiVersion": resource["apiVersion"], "kind": resource["kind"], "spec": resource["spec"] });
    for field in ["namespace", "name", "labels", "annotations"] {
        if let Some(value) = resource["metadata"].get(field) {
            manifest["metadata"][field] = value.clone();
        }
    }
    manifest
}

/// `pod_step` is set for a kind without members.
fn steps(
    result: &DryRunResult,
    pod_step: Option<&str>,
    is_degraded: bool,
    redactor: &Redactor,
) -> Html {
    let end = &result.final_state;
    let outcome = match (end.is_ready, pod_step) {
        (false, Some(_)) => Some((Tone::Warn, end.message.clone())),
        (true, Some(_)) => Some((Tone::Neutral, end.message.clone())),
        (false, None) => Some((Tone::Warn, final_line(end))),
        (true, None) => (!is_degraded).then(|| (Tone::Good, final_line(end))),
    };
    html! {
        p.muted { "A dry run of the operator predicts these steps. It assumes that nothing else fails." }
        @if result.actions.is_empty() && pod_step.is_none() {
            p { "No member is started, restarted or removed." }
        } @else {
            ol.steps {
                @if let Some(step) = pod_step { li { (step) } }
                @for action in &result.actions {
                    li.refused[matches!(action.kind, ActionKind::Refuse(_))] { (message(&redactor.text(action_line(action).trim()))) }
                }
            }
        }
        @if let Some((tone, outcome)) = outcome { (notice(tone, message(&redactor.text(&outcome)))) }
        @for object in &result.objects {
            details {
                summary { (object.object) @if object.is_new { " is created" } @else { " changes" } }
                (text_block(&object.object, redactor.text(&object.lines)))
            }
        }
    }
}

/// Where `spec.backup` stores backups.
pub(crate) fn backup_destination(spec: &Value) -> String {
    let bucket = spec["s3"]["bucket"]
        .as_str()
        .or(spec["gcs"]["bucket"].as_str());
    match bucket.or(spec["azure"]["container"].as_str()) {
        Some(bucket) => format!("the bucket {bucket}"),
        None => format!("the volume {}", text(&spec["volume"]["claimName"])),
    }
}

fn backup_steps(resource: &Value) -> Html {
    let spec = &resource["spec"]["backup"];
    let stored = items(&resource["status"]["backup"]["backups"]).len();
    html! {
        ol.steps {
            @if backup::is_busy(resource) { li { "The request waits for the operation that runs now." } }
            li { "The members write a complete backup to " (backup_destination(spec)) ". Writes continue meanwhile." }
            li { "The backup is read back and verified." }
            @if let Some(keep) = spec["keep"].as_u64() {
                li { "Only the newest good backups are kept, at most " (keep) ". Backups stored now: " (stored) "." }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_says_what_happens_to_the_pods_of_an_application() {
        let restart = json!({ "spec": restart_patch() });
        assert_eq!(
            pod_step(&restart, Some(2), Some(2)),
            "A rollout replaces every pod."
        );
        let scale = json!({ "spec": { "replicas": 1 } });
        assert_eq!(
            pod_step(&scale, Some(2), Some(1)),
            "The application gets 1 pod."
        );
    }

    #[test]
    fn a_restart_warns_of_data_that_is_only_in_memory() {
        let loses_data = |spec: Value| {
            let warnings = restart_warnings(&[json!({ "spec": spec })]);
            warnings.iter().any(|it| it.contains("loses all its data"))
        };
        assert!(loses_data(json!({ "volumes": [{ "configMap": {} }] })));
        assert!(!loses_data(
            json!({ "volumes": [{ "persistentVolumeClaim": {} }] })
        ));
        assert!(!loses_data(
            json!({ "containers": [{ "ports": [{ "name": "bus", "containerPort": 1 }] }] })
        ));
    }
}
