//! Triggers, pauses and resumes cron jobs.

use anyhow::{Context, Result};
use jiff::Timestamp;
use maud::{Html, html};
use quorate_net_client::http::escape;
use quorate_operations::status::fields::{items, text};
use serde_json::Value;

use super::api::Api;
use crate::forms::{confirmation, ensure_basis, plan_buttons};
use crate::page::Page;
use crate::params::Params;
use crate::view::KindAction;
use crate::widgets::{facts, hidden_field};

pub(super) const TRIGGER: KindAction = KindAction {
    name: Verb::Trigger.action(),
    title: |params| title(Verb::Trigger, params),
    plan: |page| Box::pin(plan(Verb::Trigger, page)),
    apply: |page, form| Box::pin(apply(Verb::Trigger, page, form)),
};

pub(super) const PAUSE: KindAction = KindAction {
    name: Verb::Pause.action(),
    title: |params| title(Verb::Pause, params),
    plan: |page| Box::pin(plan(Verb::Pause, page)),
    apply: |page, form| Box::pin(apply(Verb::Pause, page, form)),
};

pub(super) const RESUME: KindAction = KindAction {
    name: Verb::Resume.action(),
    title: |params| title(Verb::Resume, params),
    plan: |page| Box::pin(plan(Verb::Resume, page)),
    apply: |page, form| Box::pin(apply(Verb::Resume, page, form)),
};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Verb {
    Trigger,
    Pause,
    Resume,
}

impl Verb {
    /// A plain `pause` is the fault of a member.
    const fn action(self) -> &'static str {
        match self {
            Self::Trigger => "trigger-schedule",
            Self::Pause => "pause-schedule",
            Self::Resume => "resume-schedule",
        }
    }
}

pub fn buttons(page: &Page, cron: &Value) -> Html {
    let name = text(&cron["name"]);
    let toggle = if cron["spec"]["paused"] == true {
        Verb::Resume
    } else {
        Verb::Pause
    };
    let fields = html! {
        (hidden_field("tenant", text(&cron["tenant"])))
        (hidden_field("schedule", name))
        @for verb in [Verb::Trigger, toggle] {
            button.small name="do" value=(verb.action()) { (format!("{verb:?} {name}")) }
        }
    };
    plan_buttons(page, fields)
}

fn title(verb: Verb, params: &Params) -> String {
    format!(
        "{verb:?} schedule {}",
        params.get("schedule").unwrap_or_default()
    )
}

async fn find(api: &Api<'_>, params: &Params) -> Result<Value> {
    let named = params.get("tenant").zip(params.get("schedule"));
    let (tenant, name) = named.context("the request names no schedule")?;
    let crons = api.get(&format!("crons?tenant={}", escape(tenant))).await?;
    let found = items(&crons["items"]).iter().find(|it| it["name"] == name);
    found
        .cloned()
        .with_context(|| format!("the tenant {tenant} has no schedule {name}"))
}

/// Not the whole spec, whose `env` may hold credentials.
fn basis(page: &Page, cron: &Value) -> String {
    let shown = ["schedule", "concurrencyPolicy", "paused"].map(|it| cron["spec"][it].to_string());
    format!("{} {}", page.resource()["metadata"]["uid"], shown.join(" "))
}

async fn plan(verb: Verb, page: &Page) -> Result<Html> {
    let cron = find(&Api::new(page).await?, &page.params).await?;
    let policy = text(&cron["spec"]["concurrencyPolicy"]);
    let effect = match (verb, policy) {
        (Verb::Trigger, "Forbid") => "One run starts now, unless the last one has not finished.",
        (Verb::Trigger, "Replace") => "One run starts now. An unfinished run is cancelled.",
        (Verb::Trigger, _) => "One run starts now, beside any that have not finished.",
        (Verb::Pause, _) => "Only triggers start runs until you resume it. Started runs continue.",
        (Verb::Resume, _) => "It runs at its next time. Times during the pause are not made up.",
    };
    // A form that is sent twice starts one run.
    let key = format!("console-{}", Timestamp::now().as_nanosecond());
    let fields = html! { @if verb == Verb::Trigger { (hidden_field("key", &key)) } };
    let is_harmful = verb == Verb::Trigger && policy == "Replace";
    Ok(html! {
        (facts([
            ("Tenant", html! { (text(&cron["tenant"])) }),
            ("Schedule", html! { span.mono { (text(&cron["spec"]["schedule"])) } }),
        ]))
        p { (effect) }
        (confirmation(page, &basis(page, &cron), fields, &title(verb, &page.params), is_harmful))
    })
}

async fn apply(verb: Verb, page: &Page, form: &Params) -> Result<String> {
    let api = Api::new(page).await?;
    let cron = find(&api, form).await?;
    ensure_basis(form, &basis(page, &cron))?;
    let [name, tenant] = ["name", "tenant"].map(|field| escape(text(&cron[field])));
    let route = verb.action().trim_end_matches("-schedule");
    api.post(
        &format!("crons/{name}/{route}?tenant={tenant}"),
        form.get("key"),
    )
    .await?;
    Ok(format!("Requested: {}.", title(verb, form)))
}
