//! Cancels and reruns jobs and workflows.

use anyhow::{Context, Result, ensure};
use maud::{Html, html};
use quorate_net_client::http::escape;
use quorate_operations::status::fields::text;
use serde_json::Value;

use super::api::Api;
use super::state::{job_counts, state_badge};
use crate::forms::{confirmation, ensure_basis, plan_buttons};
use crate::page::Page;
use crate::params::Params;
use crate::view::KindAction;
use crate::widgets::{facts, hidden_field};

const FAILURES: [&str; 3] = ["Failed", "Cancelled", "UpstreamFailed"];

pub(super) const CANCEL: KindAction = KindAction {
    name: Verb::Cancel.name(),
    title: |params| title(Verb::Cancel, params),
    plan: |page| Box::pin(plan(Verb::Cancel, page)),
    apply: |page, form| Box::pin(apply(Verb::Cancel, page, form)),
};

pub(super) const RERUN: KindAction = KindAction {
    name: Verb::Rerun.name(),
    title: |params| title(Verb::Rerun, params),
    plan: |page| Box::pin(plan(Verb::Rerun, page)),
    apply: |page, form| Box::pin(apply(Verb::Rerun, page, form)),
};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Verb {
    Cancel,
    Rerun,
}

impl Verb {
    const fn name(self) -> &'static str {
        match self {
            Self::Cancel => "cancel",
            Self::Rerun => "rerun",
        }
    }
}

/// What an action applies to.
#[derive(Clone, Copy, PartialEq)]
pub enum Run {
    Job,
    Workflow,
}

impl Run {
    fn of(params: &Params) -> Self {
        if params.get("workflow").is_some() {
            Self::Workflow
        } else {
            Self::Job
        }
    }

    /// Also the parameter with its ID.
    fn noun(self) -> &'static str {
        match self {
            Self::Job => "job",
            Self::Workflow => "workflow",
        }
    }

    /// The verb that the scheduler accepts in this state.
    fn verb(self, document: &Value) -> Option<Verb> {
        if !is_finished(document) {
            return Some(Verb::Cancel);
        }
        let may_rerun = match self {
            // A task runs again only with its workflow.
            Self::Job => {
                FAILURES.contains(&text(&document["state"])) && document["workflow"].is_null()
            }
            Self::Workflow => FAILURES
                .iter()
                .any(|state| document["jobCounts"][*state].as_u64() > Some(0)),
        };
        may_rerun.then_some(Verb::Rerun)
    }

    /// Nothing if no action applies.
    pub fn button(self, page: &Page, document: &Value) -> Html {
        let Some(verb) = self.verb(document) else {
            return html! {};
        };
        let id = document["id"].to_string();
        let label = format!("{verb:?} {} {id}", self.noun());
        // The label makes a refresh replace the button, so that its focus never passes to another job.
        let button =
            html! { button.small name="do" value=(verb.name()) aria-label=(label) { (label) } };
        plan_buttons(page, html! { (hidden_field(self.noun(), &id)) (button) })
    }
}

/// Nothing until the workflow has finished.
pub fn rerun_from_button(page: &Page, workflow: &Value, task: &str) -> Html {
    let fields = html! {
        (hidden_field("workflow", &workflow["id"].to_string()))
        (hidden_field("from", task))
        button.small name="do" value=(Verb::Rerun.name()) { "Rerun from " (task) }
    };
    html! { @if is_finished(workflow) { (plan_buttons(page, fields)) } }
}

fn is_finished(document: &Value) -> bool {
    !document["finishedAt"].is_null()
}

fn title(verb: Verb, params: &Params) -> String {
    let noun = Run::of(params).noun();
    let mut title = format!("{verb:?} {noun} {}", params.get(noun).unwrap_or_default());
    title.extend(params.get("from").map(|task| format!(" from {task}")));
    title
}

fn path(params: &Params) -> Result<String> {
    let noun = Run::of(params).noun();
    let id: u64 = params
        .number(noun)?
        .context("the request names no job or workflow")?;
    Ok(format!("{noun}s/{id}"))
}

/// A plan outlasts the start of a job, but not its end or another rerun.
fn basis(page: &Page, document: &Value) -> String {
    format!(
        "{} {}",
        page.resource()["metadata"]["uid"],
        document["finishedAt"]
    )
}

async fn plan(verb: Verb, page: &Page) -> Result<Html> {
    let params = &page.params;
    let run = Run::of(params);
    let document = Api::new(page).await?.get(&path(params)?).await?;
    let has_start = verb == Verb::Rerun && params.get("from").is_some();
    ensure!(
        run.verb(&document) == Some(verb) || (has_start && is_finished(&document)),
        "cannot {} this {}: its state is {}",
        verb.name(),
        run.noun(),
        text(&document["state"])
    );
    let effect = match (verb, run) {
        (Verb::Cancel, Run::Job) if document["workflow"].is_null() => {
            "The job is stopped or leaves its queue, and is not retried."
        }
        (Verb::Cancel, Run::Job) => {
            "The job is stopped or leaves its queue. Tasks that need its success do not run."
        }
        (Verb::Cancel, Run::Workflow) => {
            "Its running jobs are stopped, and its other unfinished jobs do not start."
        }
        (Verb::Rerun, Run::Job) => "The job is queued again, with the same ID and spec.",
        (Verb::Rerun, Run::Workflow) if has_start => {
            "This task, the jobs that failed the workflow and all tasks downstream run again."
        }
        (Verb::Rerun, Run::Workflow) => {
            "Its failed and cancelled jobs run again, and so do the tasks downstream of them."
        }
    };
    let mut subject = vec![
        ("Name", html! { (text(&document["name"])) }),
        ("Tenant", html! { (text(&document["tenant"])) }),
        ("State", state_badge(&document)),
    ];
    if run == Run::Workflow {
        subject.push(("Jobs", html! { (job_counts(&document)) }));
    }
    Ok(html! {
        (facts(subject))
        p { (effect) }
        (confirmation(page, &basis(page, &document), html! {}, &title(verb, params), verb == Verb::Cancel))
    })
}

async fn apply(verb: Verb, page: &Page, form: &Params) -> Result<String> {
    let api = Api::new(page).await?;
    let path = path(form)?;
    let document = api.get(&path).await?;
    ensure_basis(form, &basis(page, &document))?;
    let mut path = format!(
        "{path}/{}?tenant={}",
        verb.name(),
        escape(text(&document["tenant"]))
    );
    path.extend(
        form.get("from")
            .map(|task| format!("&from={}", escape(task))),
    );
    api.post(&path, None).await?;
    Ok(format!("Requested: {}.", title(verb, form)))
}
