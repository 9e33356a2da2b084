//! Actions. A GET shows the plan, and a POST of that plan's form carries it out.

mod change;
mod fault;
mod heal;

use anyhow::{Context, Result, anyhow, ensure};
use http::StatusCode;
use maud::{Html, html};
use quorate_local::{BACKUP, RolloutVerb};
use quorate_operations::status::fields::items;
use quorate_operations::{backup, rollout};
use serde_json::Value;

use crate::document::{Document, RESOURCES};
use crate::forms::{StalePlan, cancel_button, kept_fields, plan_buttons};
use crate::kinds::VIEWS;
use crate::page::Page;
use crate::params::Params;
use crate::view::KindAction;
use crate::warnings;
use crate::widgets::{Tone, error_box, hidden_field, notice};
use change::Change;
use fault::MemberFault;

pub(crate) use change::backup_destination;
pub(crate) use heal::active_faults;

const ROLLOUT_VERBS: [(RolloutVerb, &str); 3] = [
    (RolloutVerb::Promote, "Promote"),
    (RolloutVerb::Retry, "Retry"),
    (RolloutVerb::Abort, "Abort"),
];

#[derive(Clone, Copy)]
enum Action {
    Change(Change),
    Fault(MemberFault),
    /// Ends a fault early. It needs no plan, because the plan of the fault announced it.
    Heal,
    Kind(&'static KindAction),
}

impl Action {
    fn parse(page: &Page, params: &Params) -> Result<Self> {
        let name = params.get("do").context("the request names no action")?;
        if let Some(change) = Change::named(name) {
            return Ok(Self::Change(change));
        }
        let views = VIEWS.iter().filter(|it| it.kind == page.resource_type.kind);
        if let Some(action) = views.flat_map(|it| it.actions).find(|it| it.name == name) {
            return Ok(Self::Kind(action));
        }
        let action = match MemberFault::named(name) {
            Some(fault) => Self::Fault(fault),
            None if name == "heal" => Self::Heal,
            None => return Err(anyhow!("there is no action `{name}`")),
        };
        ensure!(
            page.context.is_local(),
            "the console injects faults only under `quorate up`"
        );
        Ok(action)
    }

    fn title(self, page: &Page, params: &Params) -> String {
        let member = params.get("member").unwrap_or_default();
        match self {
            Self::Change(change) => change.title(page),
            Self::Kind(action) => (action.title)(params),
            Self::Fault(fault) => format!("{} {member}", fault.verb()),
            Self::Heal => format!("End the fault of {member}"),
        }
    }
}

/// The plan, or with a form the result. The script shows `#plan` in a dialog.
pub(crate) async fn respond(page: &Page, form: Option<&Params>) -> Document {
    let params = form.unwrap_or(&page.params);
    let action = Action::parse(page, params);
    let title = action
        .as_ref()
        .map_or("Action".into(), |it| it.title(page, params));
    let content = async {
        let done = |text: String| html! { p #done { (text) } };
        match (action?, form) {
            (Action::Change(change), None) => change.plan(page).await,
            (Action::Change(change), Some(form)) => change.apply(page, form).await.map(done),
            (Action::Fault(fault), None) => fault.plan(page).await,
            (Action::Fault(fault), Some(form)) => fault.inject(page, form).await.map(done),
            (Action::Kind(action), None) => (action.plan)(page).await,
            (Action::Kind(action), Some(form)) => (action.apply)(page, form).await.map(done),
            (Action::Heal, None) => Err(anyhow!("end a fault with its button on the overview")),
            (Action::Heal, Some(form)) => heal::heal(page, form).await.map(done),
        }
    };
    let (status, content) = match content.await {
        Ok(content) => (StatusCode::OK, content),
        Err(error) => {
            let text = page.redactor().await.text(&format!("{error:#}"));
            let is_stale = error.is::<StalePlan>();
            let content = html! {
                (error_box(&anyhow!(text)))
                form.buttons action=(page.tab_link("action", &[])) data-dialog {
                    (kept_fields(params))
                    (cancel_button())
                    @if is_stale { button.primary { "Show the new plan" } }
                }
            };
            let status = if is_stale {
                StatusCode::CONFLICT
            } else {
                StatusCode::UNPROCESSABLE_ENTITY
            };
            (status, content)
        }
    };
    let main = html! {
        div #plan {
            h1 #plan-title tabindex="-1" { (title) }
            @for warning in warnings::take() { (notice(Tone::Warn, warning)) }
            (content)
        }
    };
    Document {
        status,
        ..Document::new(RESOURCES, title, main)
    }
}

/// What a plan assumes: the spec, the step of a rollout, and the last request for a backup. The
/// resourceVersion would not do, because the operator writes the status every few seconds.
fn basis(resource: &Value) -> String {
    let (metadata, progress) = (
        &resource["metadata"],
        &resource["status"]["rollout"]["progress"],
    );
    let parts = [
        &metadata["uid"],
        &metadata["generation"],
        &metadata["annotations"][BACKUP],
        &progress["phase"],
        &progress["since"],
    ];
    parts.map(Value::to_string).join(" ")
}

/// Whether a pod has a persistent volume.
fn has_volume(pod: &Value) -> bool {
    let mut volumes = items(&pod["spec"]["volumes"]).iter();
    volumes.any(|volume| volume["persistentVolumeClaim"].is_object())
}

pub(crate) fn resource_buttons(page: &Page) -> Html {
    plan_buttons(
        page,
        html! {
            button name="do" value="scale" { (Change::Scale.title(page)) }
            button name="do" value="restart" { (Change::Restart.title(page)) }
            @if backup::ensure_configured(page.resource()).is_ok() {
                button name="do" value="backup" { (Change::Backup.title(page)) }
            }
        },
    )
}

/// The commands that apply to the rollout's current phase.
pub(crate) fn rollout_buttons(page: &Page) -> Html {
    plan_buttons(
        page,
        html! {
            @for (verb, _) in ROLLOUT_VERBS {
                @if rollout::command(page.resource(), verb).is_ok() {
                    button name="do" value=(verb.name()) { (Change::Rollout(verb).title(page)) }
                }
            }
        },
    )
}

pub(crate) fn fault_buttons(page: &Page, member: &str) -> Html {
    plan_buttons(
        page,
        html! {
            (hidden_field("member", member))
            @for fault in MemberFault::ALL {
                button.small name="do" value=(fault.verb().to_lowercase()) aria-label={ (fault.verb()) " " (member) } {
                    (fault.verb())
                }
            }
        },
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_plan_outlasts_status_writes_but_not_changes() {
        let planned = json!({ "metadata": { "uid": "a", "generation": 1 } });
        let is_valid_after = |patch: Value| {
            let mut current = planned.clone();
            quorate_local::merge_patch(&mut current, &patch);
            basis(&current) == basis(&planned)
        };
        assert!(is_valid_after(
            json!({ "metadata": { "resourceVersion": "9" }, "status": { "term": 3 } })
        ));
        for change in [
            json!({ "metadata": { "uid": "b" } }),
            json!({ "metadata": { "generation": 2 } }),
            json!({ "metadata": { "annotations": { BACKUP: "create 1" } } }),
            json!({ "status": { "rollout": { "progress": { "phase": "Paused" } } } }),
        ] {
            assert!(!is_valid_after(change.clone()), "{change}");
        }
    }
}
